// Command racesplit runs a test binary so that the race detector does not crash under testing/synctest:
//
//	go test -race -exec /path/to/racesplit PACKAGES
//
// Go 1.26 uses one race context for all timers of a synctest bubble, and crashes if two threads fire
// them at once. So racesplit runs the tests that use synctest on one thread, and then the other tests
// on all threads. It sets -test.run itself.
package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
)

func main() {
	if len(os.Args) < 2 {
		fmt.Fprintln(os.Stderr, "usage: racesplit TEST-BINARY [FLAGS]")
		os.Exit(2)
	}
	if err := run(os.Args[1], os.Args[2:]); err != nil {
		fmt.Fprintln(os.Stderr, "racesplit:", err)
		os.Exit(1)
	}
}

// run runs the tests of the package in the working directory.
func run(binary string, flags []string) error {
	root, err := workspaceRoot()
	if err != nil {
		return err
	}
	bubbled, err := bubbledTests(root, ".")
	if err != nil {
		return err
	}
	test := func(more ...string) error {
		cmd := exec.Command(binary, slices.Concat(flags, more)...)
		cmd.Stdout = os.Stdout
		cmd.Stderr = os.Stderr
		return cmd.Run()
	}
	if len(bubbled) == 0 {
		return test()
	}
	pattern := "^(" + strings.Join(bubbled, "|") + ")$"
	skip := "-test.skip=" + pattern
	for _, flag := range flags {
		if skipped, ok := strings.CutPrefix(flag, "-test.skip="); ok {
			skip += "|" + skipped
		}
	}
	return errors.Join(test("-test.cpu=1", "-test.run="+pattern), test(skip))
}
