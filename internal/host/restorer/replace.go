package restorer

import (
	"context"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/model"
)

// This file is the caller's side of a replacement (docs/internals/adr/0023): it records the hidden group, waits while
// its nodes load it, and swaps the two groups. serving.go has what follows.

// replace gives a restored group the name of the present one. It returns the new ID once the present group can commit
// no more writes. After any error but ErrUncertain, this call has not touched the present group, and never will.
func (l *Loader) replace(
	ctx context.Context, present *presentGroup, g node.NewGroup, source catalog.Source, trustClock bool,
	begin model.BeginFunc, counters *counterPlan,
) (node.GroupID, error) {
	groups := l.Node.Loader
	call := groups.Replace(present.ID, trustClock, begin)
	hold := counters.hold
	defer call.End(ctx)
	id, err := call.Stage(ctx, g, source)
	if err != nil {
		return 0, notReplaced(err)
	}
	l.Log.Info("replacing a group; the archive keeps the present one", "group", g.Name,
		"replaced", nameWithID(present.Name, present.ID))
	sent := false
	defer func() {
		if !sent {
			hold.release(ctx)
		}
	}()
	for {
		s := groups.State()
		next := s.Created(id)
		stalled := present.stalled && next.Waits() && l.checkServing(ctx, present.Group) != nil
		switch {
		case next != nil && next.Active:
			return id, l.awaitStop(ctx, present.ID)
		case !next.Waits():
			return 0, whyAbandoned(s.Created(present.ID), sent)
		case present.own && !stalled && !sent:
			return 0, errServesAfterAll
		case next.Blocked() != nil:
			err = refusal("group", nil, "%s can't load it: %s", next.Blocked().Node, next.Blocked().Reason)
		case call.IsReady(s):
			if !stalled { // Otherwise it hands out no IDs, and could not be read.
				err = hold.take(ctx)
			}
			if err == nil {
				err = call.Prepare(ctx, counters.commands())
			}
			if err == nil && !stalled { // The counters are final only if no hold has ended meanwhile.
				err = hold.renew(ctx)
			}
			if err != nil {
				break
			}
			err = call.Swap(ctx)
			sent = sent || err == nil || errors.Is(err, node.ErrUncertain)
		default:
			reportLoading(ctx, next)
		}
		pause := catalogPoll
		if stalled {
			pause = replicaPoll
		}
		if err == nil {
			err = clock.Sleep(ctx, pause)
		}
		switch {
		case err == nil:
		case sent:
			return 0, unfinished("the store may have been replaced", err)
		default:
			return 0, notReplaced(err)
		}
	}
}

// notReplaced returns the error of a call that has proposed no swap. Its hidden group may be recorded, but is abandoned.
func notReplaced(err error) error {
	if errors.Is(err, node.ErrUncertain) {
		return fmt.Errorf("%w: nothing was replaced: %v", node.ErrNoCatalog, err)
	}
	return err
}

// whyAbandoned explains why a call's group is gone. present may be nil.
func whyAbandoned(present *catalog.Group, sent bool) error {
	switch {
	case present != nil && !present.Dropped:
		return fmt.Errorf("%w: it has lost contact with this node, so nothing was replaced", node.ErrNoCatalog)
	case sent:
		return unfinished("the store may have been replaced before it was dropped", node.ErrGroupDropped)
	}
	return catalog.ErrOvertaken
}

// reportLoading tells the caller how far a waiting group's nodes are.
func reportLoading(ctx context.Context, g *catalog.Group) (step string) {
	step = "loading the group on its nodes"
	for _, m := range g.Members.Members {
		if why := g.Refusal(m.ID); why != nil {
			step = fmt.Sprintf("loading the group, which has failed on %s: %s", why.Node, why.Reason)
		}
	}
	needed := uint64(len(g.Members.Voters())/2 + 1)
	fault.ReportProgress(ctx, &fault.Progress{
		Step: step, Done: min(uint64(len(g.Claims)), needed) * g.Source.Bytes, Total: needed * g.Source.Bytes,
	})
	return step
}

// awaitStop waits until a replaced group can commit no more writes.
func (l *Loader) awaitStop(ctx context.Context, id node.GroupID) error {
	for {
		s := l.Node.Loader.State()
		old := s.Created(id)
		if s.Stopped(old) {
			return nil
		}
		fault.ReportProgress(ctx, &fault.Progress{Step: "stopping the replaced group"})
		if err := clock.Sleep(ctx, catalogPoll); err != nil {
			return unfinished("the replacement is recorded, and ends once most of the replaced group's nodes have "+
				"learned of it; "+old.DropAdvice(), err)
		}
	}
}
