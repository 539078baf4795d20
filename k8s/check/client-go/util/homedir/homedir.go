// Package homedir exists only for `go mod tidy`, which resolves the imports of Helm's own tests.
package homedir

import "os"

func HomeDir() string {
	home, _ := os.UserHomeDir()
	return home
}
