apiVersion: v2
name: starling
description: Multi-cluster slices without a management cluster
type: application
version: 0.4.0
appVersion: 0.4.0
kubeVersion: ">=1.30.0-0"
