package clustertest

import (
	"flag"
	"os"
	"testing"
)

// Main runs a package's tests. Most wait for timers, so more of them run side by side than there are processors.
func Main(m *testing.M) {
	_ = flag.Set("test.parallel", "8")
	os.Exit(m.Run())
}
