apiVersion: v2
name: store
version: 0.1.0
description: An operator that behaves as those of real storage do
