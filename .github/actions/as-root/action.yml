---
name: Test as root
description: Runs a test command as root with the runner's Rust toolchain, and uploads the logs if it fails.
inputs:
  command:
    description: The command to run.
    required: true
  logs:
    description: The name of the artifact that holds the logs.
    required: true
runs:
  using: composite
  steps:
    - shell: bash
      env:
        COMMAND: ${{ inputs.command }}
      run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" bash -c "$COMMAND"
    - if: failure()
      shell: bash
      run: sudo chmod -R a+rX target
    - if: failure()
      uses: actions/upload-artifact@v4
      with:
        name: ${{ inputs.logs }}
        path: |
          target/test-logs/*.log
          target/acceptance/*/*.log
