name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long:
    strategy:
      fail-fast: false
      matrix:
        run:
          - fmt tidy workflows monitoring vet staticcheck cross modules
          - quick test race library examples baseline long mutants-short
          - upgrade rollout clients page etcd interop values bbolt package installation memory drill deploy replacement kubernetes
          - mutants
          - simulator
          - chaos regions aging broker
          - soak-btree soak-pebble
          - fuzz
          - arm64 windows
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    env:
      KUBERNETES_PARTS: control-plane # Its pods, and the steps containers and confined, need cgroup v1, which these runners lack.
    steps:
      - uses: actions/checkout@v5
        with: { fetch-depth: 0, persist-credentials: false }
      - uses: ./.github/actions/setup
      - run: .ci/nightly ${{ matrix.run }}
      - if: failure() && matrix.run == 'fuzz'
        uses: actions/upload-artifact@v4
        with:
          name: fuzz-inputs
          path: "**/testdata/fuzz/"
