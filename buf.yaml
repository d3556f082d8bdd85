version: v2
modules:
  - path: proto
    excludes: [proto/third_party, proto/gen]
  - path: proto/third_party
    lint:
      ignore: [proto/third_party]
    breaking:
      ignore: [proto/third_party]
lint:
  use: [STANDARD, COMMENTS]
  except:
    # Self-explanatory fields need no comment, and related fields may share one.
    - COMMENT_FIELD
    - COMMENT_ENUM_VALUE
    - COMMENT_ONEOF
# tools/check-breaking.sh also applies FILE to the stable RPCs.
breaking:
  use: [WIRE]
