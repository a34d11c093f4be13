apiVersion: v2
name: network
version: 0.1.0
description: A pod network whose agent uses the programs of the node
