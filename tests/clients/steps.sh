# shellcheck shell=bash
# For suites that consist of a few shell functions.
passed=0 failed=0 skipped=0

# run_steps FUNCTION...: runs each in a subshell that stops at the first error, shows the output of failures, and prints the
# RESULT line.
run_steps() {
  local step log status
  log=$(mktemp)
  for step in "$@"; do
    set +e
    (set -e; "$step") >"$log" 2>&1
    status=$?
    set -e
    if [ $status -eq 0 ]; then
      echo "ok $step"
      passed=$((passed + 1))
    else
      echo "FAIL $step"
      tail -n 60 "$log"
      failed=$((failed + 1))
    fi
  done
  rm "$log"
  echo "RESULT passed=$passed failed=$failed skipped=$skipped"
  [ $failed -eq 0 ]
}
