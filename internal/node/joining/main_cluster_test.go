package joining_test

import (
	"testing"

	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
)

func TestMain(m *testing.M) { clustertest.Main(m) }
