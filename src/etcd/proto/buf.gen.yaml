version: v2
inputs:
  - directory: src/etcd/proto
plugins:
  - local: protoc-gen-es
    out: src/etcd/proto
    opt: [target=ts, import_extension=ts, erasable_syntax=true]
