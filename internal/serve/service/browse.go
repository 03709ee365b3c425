package service

import (
	"bytes"
	"context"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Spans are disjoint ranges of keys or stream names in ascending order. A nil To means no upper
// bound. As Request.Txn they need the right to read each range.
type Spans []model.Span

// ReadOnly implements Txn.
func (Spans) ReadOnly() bool { return true }

// AppendNeeds implements Txn.
func (s Spans) AppendNeeds(needs []rights.Need) []rights.Need {
	for _, span := range s {
		needs = append(needs, rights.OnRange(access.Read, span.From, span.To))
	}
	return needs
}

// Within returns the parts of the spans that lie in [from, to). A nil to means no upper bound.
func (s Spans) Within(from, to []byte) (parts Spans) {
	for _, span := range s {
		if bytes.Compare(from, span.From) > 0 {
			span.From = from
		}
		if to != nil && (span.To == nil || bytes.Compare(to, span.To) < 0) {
			span.To = to
		}
		if span.To == nil || bytes.Compare(span.From, span.To) < 0 {
			parts = append(parts, span)
		}
	}
	return parts
}

// Contains reports whether a key lies in one of the spans.
func (s Spans) Contains(key []byte) bool {
	i, found := slices.BinarySearchFunc(s, key, func(span model.Span, key []byte) int {
		return bytes.Compare(span.From, key)
	})
	return found || (i > 0 && (s[i-1].To == nil || bytes.Compare(key, s[i-1].To) < 0))
}

// Readable narrows a prefix to what a caller may read, so that a tenant can browse from the root.
// It authorizes nothing: pass the result to Do as Request.Txn. If the caller may read none of the
// prefix, it returns all of it, which Do then denies.
func (s *Service) Readable(who rpc.Credentials, group string, prefix []byte) (_ Spans, narrowed bool) {
	whole := model.Span{From: prefix, To: model.PrefixEnd(prefix)}
	user, state := s.userOf(who), s.AccessState()
	if user == nil || state == nil || user.Allows(access.Read, group, whole.From, whole.To) {
		return Spans{whole}, false
	}
	var all, merged Spans
	for _, name := range user.Roles {
		role, _ := state.Role(name)
		for _, rule := range role.Rules {
			if rule.Rights&access.Read != 0 && (rule.Group == "" || rule.Group == group) {
				from, to := model.RangeOptions{From: rule.From, To: rule.To}.Bounds()
				all = append(all, model.Span{From: from, To: to})
			}
		}
	}
	slices.SortFunc(all, func(a, b model.Span) int { return bytes.Compare(a.From, b.From) })
	for _, span := range all.Within(whole.From, whole.To) {
		switch last := len(merged) - 1; {
		case last < 0 || (merged[last].To != nil && bytes.Compare(merged[last].To, span.From) < 0):
			merged = append(merged, span)
		case merged[last].To != nil && (span.To == nil || bytes.Compare(span.To, merged[last].To) > 0):
			merged[last].To = span.To
		}
	}
	if merged == nil {
		return Spans{whole}, false
	}
	return merged, true
}

// Has returns a function that reports whether a caller has one of some rights on any part of a group. For the group
// "", the right must apply to all groups. It uses the rights that this node has applied, and authorizes no request.
func (s *Service) Has(who rpc.Credentials, right access.Right) func(group string) bool {
	if user := s.userOf(who); user != nil {
		return func(group string) bool { return user.Has(right, group) }
	}
	state := s.AccessState()
	open := (state == nil || !state.AuthEnabled()) && !s.HadUsers()
	return func(string) bool { return open }
}

// secretUser is the name in the certificate of a client that has the cluster's secret.
const secretUser = "cluster-secret"

// Sight returns which groups an answer may tell a caller about. Like Has, it authorizes no request.
func (s *Service) Sight(who rpc.Credentials) rights.Sight {
	if who.Embedded || who.Node || !s.HadUsers() {
		return rights.SeesAll()
	}
	if !s.MissesUsers() {
		if user := s.userOf(who); user != nil {
			return rights.SightOf(user, s.opts.Users)
		}
		return rights.Sight{}
	}
	// This state follows every restart, and any certificate may be a tenant's. But the secret can issue every
	// identity, and without TLS the peer port tells anyone more.
	if who.Name == secretUser || !s.opts.TLS {
		return rights.SeesAll()
	}
	return rights.SightOf(nil, s.opts.Users)
}

// leaseCandidates is how many leases a tenant's listing selects in one pass over all leases.
const leaseCandidates = 4096

// LeasePage is ListLeases for the first limit leases with an ID above after. It reads locally.
func (r *Request) LeasePage(
	ctx context.Context, g Group, after model.LeaseID, limit int,
) (page []kvmachine.CountedLease, _ error) {
	next := func(limit int, visible func(kvmachine.CountedLease) bool) ([]kvmachine.CountedLease, error) {
		return kvmachine.ReadLeases(ctx, g.machines(),
			func(m *kvmachine.Machine) ([]kvmachine.CountedLease, error) {
				return kvmachine.LeasePage(m, after, limit, visible), nil
			})
	}
	if !r.tenant(access.Write) || !r.tenant(access.Read) {
		return next(limit, func(kvmachine.CountedLease) bool { return true })
	}
	for { // Keys may be on disk, so they are not read while the leases are locked.
		candidates, err := next(leaseCandidates, func(l kvmachine.CountedLease) bool {
			return l.Owner == r.user.Name || (l.Owner == "" && l.KeyCount > 0)
		})
		if err != nil {
			return nil, err
		}
		for _, l := range candidates {
			listed, err := r.lists(g, l.LeaseStatus)
			if err != nil {
				return nil, err
			}
			if listed {
				page = append(page, l)
			}
			if len(page) == limit {
				return page, nil
			}
			after = l.ID
		}
		if len(candidates) < leaseCandidates {
			return page, nil
		}
	}
}
