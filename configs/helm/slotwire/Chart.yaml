apiVersion: v2
name: slotwire
description: A Redis Cluster of slotwire nodes
version: 0.5.0-dev
appVersion: 0.5.0-dev
