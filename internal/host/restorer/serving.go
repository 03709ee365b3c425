package restorer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// This file ends a replacement (docs/internals/adr/0023): the new group serves, or the replaced one comes back.

const (
	// A new group has openWait to serve, plus a second for each openRate bytes.
	openWait = 30 * time.Second
	openRate = 4 << 20
	// electionWait is how long a way back waits for a present group that may only be between two leaders.
	electionWait = 5 * time.Second
	// replicaPoll paces the questions to a group's members.
	replicaPoll = 100 * time.Millisecond
)

var (
	errNoAnswer       = errors.New("none of its nodes answers")
	errServesAfterAll = errors.New("the group has begun to serve")
)

// stallError says why a group does not serve, by the answers of its members.
type stallError struct{ error }

// checkServing returns nil if a group serves, and otherwise a stallError or errNoAnswer.
func (l *Loader) checkServing(ctx context.Context, g *catalog.Group) error {
	replicas := l.Node.Witness.AskForReplicas(ctx, g)
	if len(replicas) == 0 {
		return errNoAnswer
	}
	cause := errors.New("it has no leader")
	for _, id := range slices.Backward(slices.Sorted(maps.Keys(replicas))) {
		switch r := replicas[id]; {
		case r.Serves:
			return nil
		case r.Problem != "":
			cause = fmt.Errorf("on %s: %s", id, r.Problem)
		}
	}
	return stallError{cause}
}

// awaitServing waits until a group serves. Once the time is up, it returns the error of checkServing.
func (l *Loader) awaitServing(ctx context.Context, id node.GroupID, limit time.Duration) error {
	for began := time.Now(); ; {
		g := l.Node.Loader.State().Created(id)
		if g == nil || g.Dropped {
			return node.ErrGroupDropped
		}
		why := l.checkServing(ctx, g)
		if why == nil || time.Since(began) >= limit {
			return why
		}
		fault.ReportProgress(ctx, &fault.Progress{Step: "opening the group"})
		if err := clock.Sleep(ctx, replicaPoll); err != nil {
			return fmt.Errorf("%w (%v)", err, why)
		}
	}
}

// serveOrGoBack waits until the group that has replaced another one serves. If it doesn't, the other one comes back.
func (l *Loader) serveOrGoBack(ctx context.Context, replaced *presentGroup, next Restored) error {
	limit := openWait + time.Duration(next.State.Bytes/openRate)*time.Second
	cause := l.awaitServing(ctx, next.ID, limit)
	switch {
	case cause == nil:
		return nil
	case replaced.stalled, !errors.As(cause, new(stallError)): // Going back would not help, or the group may serve.
		return unfinished("the restored group has got the name, but is not known to serve", cause)
	}
	name := replaced.Name
	l.Log.Error("a restored group does not serve, so the replaced one is brought back", "group", name, "err", cause)
	back := model.GroupRestore{Name: name, From: name, Replace: true}
	_, err := l.restoreGroup(ctx, request{GroupRestore: back, fromID: replaced.ID, failed: next.ID})
	switch {
	case errors.Is(err, errServesAfterAll):
		return nil
	case err != nil:
		return unfinished(fmt.Sprintf("the restored group did not serve within %v (%v), and bringing back the "+
			"replaced one has failed", limit, cause), errors.New(err.Error())) // Its kind is not that of this call.
	}
	return refusal("group", nil, "the restored group did not serve within %v (%v), so %q is back with all its writes; "+
		"any write to the restored group goes to the archive as %s", limit, cause, name, nameWithID(name, next.ID))
}
