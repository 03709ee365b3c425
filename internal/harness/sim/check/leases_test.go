package check_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/sim/check"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func putWith(key, value string, lease model.LeaseID) check.Txn {
	return check.Txn{Txn: model.Do(model.PutWith([]byte(key), []byte(value), model.PutOptions{Lease: lease}))}
}

func (s *script) putWith(key, value string, lease model.LeaseID, rev model.Revision) check.OpID {
	done := model.TxnResult{Succeeded: true, Revision: rev, Results: []model.OpResult{{Kind: model.OpPut}}}
	return s.do(1, putWith(key, value, lease), check.TxnDone{TxnResult: done})
}

func (s *script) endLeases(rev model.Revision, deleted uint64, leases ...model.LeaseID) check.OpID {
	result := model.DeleteResult{Revision: rev, Deleted: deleted}
	return s.do(-1, check.EndLeases{Leases: leases}, check.Deleted{DeleteResult: result})
}

func bound(r check.Got, lease model.LeaseID) check.Got {
	r.Item.Lease = lease
	return r
}

// leaseRules has histories with leases that break a rule, and ones that nearly do.
var leaseRules = []ruleCase{
	{"leases end together with their keys", "", func(s *script) []check.OpID {
		s.putWith("a", "1", 7, 1)
		s.putWith("b", "2", 8, 2)
		s.putWith("c", "3", 9, 3)
		s.endLeases(4, 2, 7, 8)
		s.do(2, get("a"), absent(4))
		s.do(2, get("c"), bound(got("c", "3", 3, 3, 1, 4), 9))
		return nil
	}},
	{"key outlives its lease", check.RuleState, func(s *script) []check.OpID {
		s.putWith("a", "1", 7, 1)
		return []check.OpID{s.endLeases(1, 0, 7)}
	}},
	{"key is read after its lease has ended", check.RuleState, func(s *script) []check.OpID {
		w := s.putWith("a", "1", 7, 1)
		return []check.OpID{w, s.endLeases(2, 1, 7), s.do(2, get("a"), bound(got("a", "1", 1, 1, 1, 2), 7))}
	}},
	{"key is read without its lease", check.RuleState, func(s *script) []check.OpID {
		return []check.OpID{s.putWith("a", "1", 7, 1), s.do(2, get("a"), got("a", "1", 1, 1, 1, 1))}
	}},
	{"put takes a key off its lease", "", func(s *script) []check.OpID {
		s.putWith("a", "1", 7, 1)
		s.put("a", "2", 2)
		s.endLeases(2, 0, 7)
		s.do(2, get("a"), got("a", "2", 1, 2, 2, 2))
		return nil
	}},
	{"key is deleted with its previous lease", check.RuleState, func(s *script) []check.OpID {
		s.putWith("a", "1", 7, 1)
		s.putWith("a", "2", 8, 2)
		return []check.OpID{s.endLeases(3, 1, 7)}
	}},
	{"put with a lease that has ended", check.RuleState, func(s *script) []check.OpID {
		s.endLeases(0, 0, 7)
		return []check.OpID{s.putWith("a", "1", 7, 1)}
	}},
	{"uncertain put that only the end of its lease shows", "", func(s *script) []check.OpID {
		s.lose(putWith("a", "1", 7))
		s.endLeases(2, 1, 7)
		s.do(2, get("a"), absent(2))
		return nil
	}},
	{"revocation", "", func(s *script) []check.OpID {
		s.putWith("a", "1", 7, 1)
		revoke := s.begin(1, check.Revoke{Lease: 7})
		s.endLeases(2, 1, 7)
		s.end(revoke, check.Revised{Revision: 2})
		return nil
	}},
	{"revocation that ends nothing", check.RuleState, func(s *script) []check.OpID {
		s.putWith("a", "1", 7, 1)
		return []check.OpID{s.do(1, check.Revoke{Lease: 7}, check.Revised{Revision: 1})}
	}},
}

// The weaker check of single keys follows leases, too.
func TestEachKeyFollowsLeases(t *testing.T) {
	history := func(last check.Got) *script {
		s := newScript()
		s.putWith("a", "1", 7, 1)
		s.putWith("b", "2", 7, 2)
		s.putWith("b", "3", 8, 3)
		s.lose(put("b", "4"))
		s.endLeases(4, 1, 7)
		s.do(2, get("b"), last)
		return s
	}
	require.NoError(t, history(bound(got("b", "3", 2, 3, 2, 4), 8)).EachKey())
	require.Error(t, history(absent(4)).EachKey())
}
