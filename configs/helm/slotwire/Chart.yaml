apiVersion: v2
name: slotwire
description: A Redis Cluster of slotwire nodes
kubeVersion: ">=1.25.0-0" # for minReadySeconds in a StatefulSet
version: 0.7.0-dev
appVersion: 0.7.0-dev
