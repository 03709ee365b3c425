# "Updates" in docs/internals/dependencies.md says how to finish these pull requests.
version: 2
updates:
  - package-ecosystem: gomod
    directories: [/, /cmd/ledgerkv, /kv/archive/remote, /kv/etcd, /kv/stream/watermill]
    schedule:
      interval: monthly
    commit-message:
      prefix: deps
    groups:
      go:
        patterns: ["*"]
    ignore:
      # `make pins` updates these.
      - dependency-name: github.com/ledgerkv/ledgerkv*

  - package-ecosystem: github-actions
    directories: [/, /.github/actions/setup]
    schedule:
      interval: monthly
    commit-message:
      prefix: ci
    groups:
      actions:
        patterns: ["*"]
