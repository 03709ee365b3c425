package btree_test

import (
	"testing"

	"github.com/ledgerkv/ledgerkv/internal/harness/enginetest"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/btree"
)

type opener struct{}

func (opener) Open(testing.TB) statemachine.Engine { return reusing() }

func reusing() *btree.Engine {
	e := btree.New()
	e.ReuseMemory()
	return e
}

func TestConformance(t *testing.T) {
	enginetest.RunEngine(t, func(*testing.T) enginetest.Opener { return opener{} })
}
