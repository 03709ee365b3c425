package identity

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/codec"
	"github.com/ledgerkv/ledgerkv/raft"
)

// ID identifies a cluster. It is zero while a node does not know its cluster.
type ID [16]byte

// IsZero reports whether the ID is unknown.
func (id ID) IsZero() bool { return id == ID{} }

// String returns the ID in hexadecimal, or "" if it is zero.
func (id ID) String() string {
	if id.IsZero() {
		return ""
	}
	return hex.EncodeToString(id[:])
}

// Parse is the inverse of ID.String.
func Parse(s string) (ID, error) {
	if s == "" {
		return ID{}, nil
	}
	b, err := hex.DecodeString(s)
	if err != nil || len(b) != len(ID{}) || ID(b).IsZero() {
		return ID{}, fmt.Errorf("expected a cluster ID of 32 hexadecimal digits, found %q", s)
	}
	return ID(b), nil
}

// Of returns the ID of the cluster that the members found in a timeline. Their directories' UUIDs make
// it random.
func Of(founders raft.Configuration, timeline raft.Term) ID {
	sum := sha256.Sum256(codec.Encode(func(c *codec.Coder) {
		codec.Uint(c, &timeline)
		for _, m := range founders.Members {
			codec.String(c, &m.ID)
			codec.UUID(c, &m.Directory)
		}
	}))
	return ID(sum[:])
}

// MaxAncestors is how many restores and recoveries a cluster remembers.
const MaxAncestors = 16

// Lineage is a cluster's ID and origin.
type Lineage struct {
	ID ID
	// Ancestors are the clusters that this one replaces, starting with its parent.
	Ancestors []ID
	// Rehearsal is set for a trial restore or recovery, which replaces no cluster.
	Rehearsal bool
}

// Code codes the fields.
func (l *Lineage) Code(c *codec.Coder) {
	codec.UUID(c, &l.ID)
	codec.List(c, &l.Ancestors, codec.UUID)
	codec.Flags(c, &l.Rehearsal)
}

// Succeeds reports whether the cluster replaces the one with the given ID.
func (l Lineage) Succeeds(id ID) bool { return slices.Contains(l.Ancestors, id) }

// Matches reports whether the cluster is the expected one or replaces it. A zero ID matches any cluster.
func (l Lineage) Matches(expected ID) bool {
	return expected.IsZero() || l.ID == expected || l.Succeeds(expected)
}

// Successor returns the lineage of a cluster that is restored or recovered from this one.
func (l Lineage) Successor(id ID, rehearsal bool) Lineage {
	next := Lineage{ID: id, Rehearsal: rehearsal}
	if !rehearsal && !l.ID.IsZero() {
		next.Ancestors = append([]ID{l.ID}, l.Ancestors...)
	}
	if n := len(next.Ancestors); n > MaxAncestors {
		// The oldest ancestor stays, because the nodes' settings may name it as their cluster ID. Automatic restores
		// keep that ID at the end, and a restore by hand or a recovery doesn't know the settings.
		next.Ancestors = slices.Delete(next.Ancestors, MaxAncestors-1, n-1)
	}
	return next
}

// Relation is what another cluster is to this one.
type Relation uint8

// The relations. A successor replaces its predecessor.
const (
	Unrelated Relation = iota
	Predecessor
	Successor
)

// RelationOf classifies another cluster. If either has no ID, only their timelines tell.
func (l Lineage) RelationOf(other Lineage, timeline, otherTimeline raft.Term) Relation {
	byTimeline := (l.ID.IsZero() || other.ID.IsZero()) && !other.Rehearsal
	switch {
	case other.Succeeds(l.ID) || (byTimeline && otherTimeline > timeline):
		return Successor
	case l.Succeeds(other.ID) || otherTimeline < timeline:
		return Predecessor
	}
	return Unrelated
}

// Strings returns the ID and then the ancestors, or nil if the ID is unknown.
func (l Lineage) Strings() []string {
	if l.ID.IsZero() {
		return nil
	}
	all := []string{l.ID.String()}
	for _, id := range l.Ancestors {
		all = append(all, id.String())
	}
	return all
}

// ParseLineage is the inverse of Lineage.Strings.
func ParseLineage(ids []string) (Lineage, error) {
	var l Lineage
	for _, s := range slices.Backward(ids) {
		id, err := Parse(s)
		if err != nil {
			return Lineage{}, err
		}
		l = l.Successor(id, false)
	}
	return l, nil
}

// Greeting is what a node says about its cluster in a handshake.
type Greeting struct {
	Lineage
	// Founders is a hash of the names with which the sender waits to found a cluster, or zero.
	Founders ID
	// Expects is the directory that the sender has recorded for the recipient's ID, or zero.
	Expects [16]byte
	// Member is set if that ID is a member of one of the sender's groups, and Invites if the sender is
	// about to add it.
	Member, Invites bool
}

// Code codes the fields.
func (g *Greeting) Code(c *codec.Coder) {
	g.Lineage.Code(c)
	codec.UUID(c, &g.Founders)
	codec.UUID(c, &g.Expects)
	codec.Flags(c, &g.Member, &g.Invites)
}
