package kvmachine

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// byDeadline orders leases by their end.
func byDeadline(a, b *lease) int {
	return cmp.Or(cmp.Compare(a.deadline, b.deadline), cmp.Compare(a.id, b.id))
}

// MissingLeases, as Result.Data of a renewal, are the leases that it names and that do not exist.
type MissingLeases []model.LeaseID

// errNoAttributes means that the machine's engine can't store leases.
var errNoAttributes = errors.New("kv: the engine is not a statemachine.AttributeEngine, which leases and sessions need")

func setAttribute(batch statemachine.Batch, key, value []byte) error {
	b, ok := batch.(statemachine.AttributeBatch)
	if !ok {
		return errNoAttributes
	}
	return b.SetAttribute(key, value)
}

// leaseCommand executes a lease command.
func (s *applier) leaseCommand(c *command) (data any, err error) {
	t := s.leases
	switch c.kind {
	case commandGrant:
		if t.byID[c.lease] != nil {
			return &model.InvalidError{
				Field:   "lease",
				Problem: fmt.Sprintf("%d exists already", c.lease),
				Err:     model.ErrLeaseExists,
			}, nil
		}
		if has, most := t.owned[c.owner.User], c.owner.MaxLeases; most > 0 && has >= most {
			return &model.InvalidError{Field: "quota", Err: model.ErrQuota, Problem: fmt.Sprintf(
				"the user %s may have %d leases and sessions, and has %d: revoke some, or raise the quota",
				c.owner.User, most, has)}, nil
		}
		t.grant(c.lease, c.number, c.owner.User)
		if c.revival {
			const last = session.LastSequence
			return nil, s.keepResult(t.byID[c.lease], last, last, nil, nil)
		}
	case commandRenew:
		var missing MissingLeases
		for _, id := range c.leases {
			if !t.renew(id) {
				missing = append(missing, id)
			}
		}
		if missing != nil {
			return missing, nil
		}
	case commandRevoke:
		l := t.byID[c.lease]
		if l == nil {
			return session.LeaseNotFound(c.lease), nil
		}
		return nil, s.end(l)
	case commandClock:
		ended := t.advance(c.number, s.format)
		if len(ended) > 0 {
			s.noteChange()
		}
		if err := setAttribute(s.batch, []byte{clockAttribute}, binary.LittleEndian.AppendUint64(nil, t.clock)); err != nil {
			return nil, err
		}
		return nil, s.end(ended...)
	}
	return nil, nil
}

// end removes leases with their keys, all at the command's revision. It also removes expired
// reservations.
func (s *applier) end(leases ...*lease) error {
	for _, l := range leases {
		keys, err := s.keysOf(l)
		if err != nil {
			return err
		}
		s.leases.remove(l) // first, so that no reader finds it with a part of its keys
		for _, key := range keys {
			if err := s.remove(key); err != nil {
				return err
			}
		}
		if err := l.session.forget(s.batch); err != nil {
			return err
		}
	}
	return s.expireReservations()
}

// bind records the lease of a key that is about to be put or deleted. id is 0 for no lease.
func (s *applier) bind(key []byte, id model.LeaseID) error {
	was, err := s.leaseOf(key)
	if err != nil || was == id {
		return err
	}
	s.leases.bind(key, was, id)
	var value []byte
	if id != 0 {
		value = binary.LittleEndian.AppendUint64(nil, uint64(id))
	}
	return setAttribute(s.batch, attributeKey(keyAttribute, key), value)
}

// refuseLeases returns the reason to refuse puts because of their leases, or nil.
func (s *applier) refuseLeases(ops ...model.Op) (refusal, err error) {
	var added map[model.LeaseID]int
	for i := range ops {
		if ops[i].Kind != model.OpPut || ops[i].Lease == 0 {
			continue
		}
		l := s.leases.byID[ops[i].Lease]
		if l == nil {
			return session.LeaseNotFound(ops[i].Lease), nil
		}
		more := len(ops)
		if l.keys+more > kvlimit.MaxLeaseKeys && s.format >= FormatExactLeases {
			if added == nil {
				if added, err = s.addedKeys(ops); err != nil {
					return nil, err
				}
			}
			more = added[l.id]
		}
		if l.keys+more > kvlimit.MaxLeaseKeys {
			return &model.InvalidError{
				Field: "lease",
				Err:   model.ErrTooLarge,
				Problem: fmt.Sprintf("expected at most %d keys of a lease, found %d of lease %d, and %d operations",
					kvlimit.MaxLeaseKeys, l.keys, l.id, more),
			}, nil
		}
	}
	return nil, nil
}

// addedKeys counts, for each lease, the puts of keys that it lacks.
func (s *applier) addedKeys(ops []model.Op) (map[model.LeaseID]int, error) {
	added := map[model.LeaseID]int{}
	for i := range ops {
		op := &ops[i]
		if op.Kind != model.OpPut {
			continue
		}
		was, err := s.leaseOf(op.Key)
		if err != nil {
			return nil, err
		}
		if was != op.Lease {
			added[op.Lease]++
		}
	}
	return added, nil
}
