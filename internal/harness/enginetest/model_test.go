package enginetest_test

import (
	"math/rand/v2"
	"testing"

	"github.com/ledgerkv/ledgerkv/internal/harness/enginetest"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

type models struct{}

func (models) Open(testing.TB) statemachine.Engine { return enginetest.NewModel() }

func (models) Reopen(_ testing.TB, e statemachine.Engine) statemachine.Engine {
	return e.(*enginetest.Model).Reopen()
}

func (models) Crash(_ testing.TB, e statemachine.Engine, rng *rand.Rand) statemachine.Engine {
	return e.(*enginetest.Model).Crash(rng)
}

func TestModelIsAnEngine(t *testing.T) {
	t.Parallel()
	enginetest.RunEngine(t, func(*testing.T) enginetest.Opener { return models{} })
}
