apiVersion: v2
name: quorate
description: A replicated key-value server with the etcd v3 API
type: application
version: 0.14.0
appVersion: 0.14.0
kubeVersion: ">=1.23.0-0"
keywords: [etcd, key-value, raft]
