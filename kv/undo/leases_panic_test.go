package undo

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

type brokenGrants struct{ cluster }

func (brokenGrants) GrantID(context.Context, model.LeaseID, time.Duration) error { panic("broken") }

func TestAPanicInAGrantIsAnError(t *testing.T) {
	w := &writer{db: brokenGrants{}, granted: map[model.LeaseID]bool{}}
	e := &edit{Change: Change{Past: &model.Item{Lease: 7}}, Grants: true, Deadline: time.Now().Add(time.Hour)}
	require.ErrorContains(t, w.grant(t.Context(), []*edit{e}), "panic: broken")
}
