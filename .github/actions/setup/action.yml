name: Set up
description: Installs Go, Java and Python, and what .ci/tool needs to install the other tools.

runs:
  using: composite
  steps:
    - uses: actions/setup-go@v6
      with:
        go-version: "1.27"
        check-latest: true
        cache-dependency-path: "**/go.sum"
    - if: runner.os == 'Linux'
      uses: actions/setup-java@v5
      with:
        distribution: temurin
        java-version: "25"
    - if: runner.os == 'Linux'
      uses: actions/setup-python@v6
      with:
        python-version: "3.15"
    # On Windows, .ci/tool builds the tools from source.
    - if: runner.os != 'Windows'
      uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    - if: runner.os == 'Linux'
      run: sudo apt-get update -qq
      shell: bash
