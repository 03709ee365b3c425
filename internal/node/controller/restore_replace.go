package controller

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/admission"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file replaces a running group with a restored one (docs/internals/adr/0023). Only the call that has recorded the
// hidden group swaps it, so no store is replaced long after its operator has given up. Once the call has ended, its
// node abandons the hidden group. The catalog's leader does that for a node that is down.

// CheckReplace returns the group that has a name, or why that can't be replaced now. The error is ErrNoGroup if the
// name is free, or its group is being dropped. CheckReplace changes nothing.
func (l *GroupLoader) CheckReplace(ctx context.Context, name string) (*catalog.Group, error) {
	s, err := l.node.Catalog.readGroups(ctx)
	if err != nil {
		return nil, err
	}
	present := s.Named(name)
	if present == nil || present.Dropped {
		return nil, ErrNoGroup
	}
	if err := l.checkReplace(s, present); err != nil {
		return nil, err
	}
	return present, nil
}

func (l *GroupLoader) checkReplace(s *catalog.State, present *catalog.Group) error {
	if err := s.CheckReplace(present); err != nil {
		return err
	}
	// The new group would wait for the end of the present one, which a majority has to confirm.
	if !admission.IsMajority(present.Members, l.isUp) {
		return fmt.Errorf(`most of the present group's voters %q are unreachable; start them, or first run `+
			`"ledgerkv group recover %s"`, present.Members.Voters(), present.Name)
	}
	return l.node.Catalog.checkProtocols(s, config.ProtocolVersion)
}

func (l *GroupLoader) isUp(id raft.NodeID) bool { return id == l.node.ID() || l.node.Links.IsAlive(id) }

// replacement is a call that replaces a group. It belongs to one goroutine.
type replacement struct {
	loader     *GroupLoader
	present    raft.GroupID
	trustClock bool
	begin      model.BeginFunc
	request    uint64
	// id is that of the hidden group, once Stage has succeeded.
	id raft.GroupID
	// first and upload are what Prepare has made of begin and the further commands.
	first  model.BeginFunc
	upload uint64
}

// Replace begins to replace the group with an ID. Each attempt of Swap calls begin. The caller must call End.
func (l *GroupLoader) Replace(present raft.GroupID, trustClock bool, begin model.BeginFunc) *replacement {
	r := &replacement{loader: l, present: present, trustClock: trustClock, begin: begin, request: rand.Uint64() | 1}
	l.replacing.Store(r.request, true)
	return r
}

// Stage records the hidden group, which its nodes then load, and returns its ID.
func (r *replacement) Stage(ctx context.Context, g model.NewGroup, source catalog.Source) (raft.GroupID, error) {
	l, c := r.loader, r.loader.node.Catalog
	source.Replaces = r.present
	source.Caller = l.node.ID()
	// Swap chooses the first entries, but a wrong clock should fail the call before anything is loaded.
	if err := l.chooseFirst(&source, datadir.Group{Name: g.Name, Machine: g.Machine}, r.trustClock, nil); err != nil {
		return 0, err
	}
	err := c.writeGroups(ctx, func(s *catalog.State) (catalog.Command, error) {
		return l.restoreCommand(s, g, source, r.request)
	})
	if err != nil {
		return 0, err
	}
	staged := r.staged(c.State())
	if staged == nil {
		return 0, catalog.ErrOvertaken
	}
	r.id = staged.ID
	return r.id, nil
}

// staged returns the call's group, or nil.
func (r *replacement) staged(s *catalog.State) *catalog.Group {
	if g := s.Replacement(r.present); g != nil && g.Request == r.request {
		return g
	}
	return nil
}

// IsReady reports whether the hidden group would serve soon after Swap. A node may have failed since it has loaded it.
func (r *replacement) IsReady(s *catalog.State) bool {
	g, present := s.Created(r.id), s.Created(r.present)
	if !g.Waits() || present == nil || !s.MayStart(g) {
		return false
	}
	hasData := func(id raft.NodeID) bool { return g.Claim(id) != 0 && r.loader.isUp(id) }
	return admission.IsMajority(g.Members, hasData) && admission.IsMajority(present.Members, r.loader.isUp)
}

var errNotReady = errors.New("the group is not ready")

// Prepare sets the commands that follow those of begin. Each call of Swap needs one of Prepare before it.
func (r *replacement) Prepare(ctx context.Context, further [][]byte) error {
	first, parts, err := r.loader.planCommands(r.begin, further)
	if err != nil {
		return err
	}
	r.first = first
	r.upload, err = r.loader.upload(ctx, parts)
	return err
}

// Swap gives the hidden group the name, if it is still ready. The catalog then shows whether it has started.
func (r *replacement) Swap(ctx context.Context) error {
	l := r.loader
	err := l.node.Catalog.writeCatalog(ctx, func(s *catalog.State) (catalog.Command, error) {
		if !r.IsReady(s) {
			return catalog.Command{}, errNotReady
		}
		g := s.Created(r.id)
		source := *g.Source
		if err := l.chooseFirst(&source, datadir.Group(g.Definition), r.trustClock, r.first); err != nil {
			return catalog.Command{}, err
		}
		return catalog.Command{Swap: &catalog.Swap{
			Group: r.id, Term: source.Term, Now: source.Now, Format: source.Format, Command: source.Command,
			Before: source.Before, Upload: r.upload,
		}}, nil
	})
	if errors.Is(err, errNotReady) {
		return nil
	}
	return err
}

// End abandons the group unless it has started. It waits briefly for that, even after ctx has ended, so that the next
// call finds the way free. The node goes on trying.
func (r *replacement) End(ctx context.Context) {
	l, n := r.loader, r.loader.node
	l.replacing.Delete(r.request)
	n.Catalog.Notify()
	if g := r.staged(l.State()); g.Hidden() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), n.Opts.ElectionTimeout)
		defer cancel()
		_ = l.Abandon(ctx, g.ID) // abandonHidden repeats it.
	}
}

// abandonHidden abandons the hidden groups whose call has ended.
func (c *Loop) abandonHidden(s *catalog.State, hasEnded func(*catalog.Group) bool) {
	for i := range s.Groups {
		if g := &s.Groups[i]; g.Hidden() && g.Waits() && hasEnded(g) {
			c.commands = append(c.commands, catalog.Command{Abandon: g.ID})
		}
	}
}

// hasEndedHere reports whether this node has recorded a hidden group, and that call has returned or crashed.
func (l *GroupLoader) hasEndedHere(g *catalog.Group) bool {
	_, runs := l.replacing.Load(g.Request)
	return g.Source.Caller == l.node.ID() && !runs
}

// hasLostCaller reports whether the node that has recorded a hidden group is down. Only the catalog's leader may ask.
func (l *GroupLoader) hasLostCaller(g *catalog.Group) bool { return !l.isUp(g.Source.Caller) }
