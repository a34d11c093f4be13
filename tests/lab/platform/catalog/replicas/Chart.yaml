apiVersion: v2
name: replicas
version: 0.1.0
description: An operator that protects its pods as that of Longhorn does
