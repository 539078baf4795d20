# shellcheck shell=bash
# The Go settings of all suites. Compiling the libraries takes longer than running them, so inlining and debug info are off,
# and every suite uses the same flags in order to share the build cache.
export GOTOOLCHAIN=local CGO_ENABLED=0 GOGC=off GOMEMLIMIT=1GiB
export GOFLAGS="-mod=readonly -ldflags=-s '-gcflags=all=-l -dwarf=false' -gcflags=std="
go_vet_tool=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)/go-vet

# go_test ARGUMENT...: runs go vet on the package in the current directory, and then go test.
go_test() {
  go vet -vettool="$go_vet_tool" . && go test -vet=off "$@"
}
