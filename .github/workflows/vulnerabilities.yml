name: Vulnerabilities

# This is separate from Check, because a new advisory can fail a commit that has not changed.
on:
  push:
    branches: [main]
  pull_request:
    paths: ["**/go.mod", "**/go.sum"]
  schedule:
    - cron: "43 4 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  govulncheck:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    env:
      CGO_ENABLED: "0"
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - uses: ./.github/actions/setup
      - run: go install golang.org/x/vuln/cmd/govulncheck@v1.11.0
      - name: Scan the modules of the workspace
        run: go list -m -f '{{.Dir}}' | xargs -I DIR govulncheck -C DIR ./...
      # The workspace can select newer dependencies than a program gets that imports only the library.
      - name: Scan the library with its own requirements
        if: ${{ !cancelled() }}
        run: GOWORK=off govulncheck ./...
