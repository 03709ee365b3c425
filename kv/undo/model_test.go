package undo_test

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
	"github.com/ledgerkv/ledgerkv/kv/undo"
)

// fact is what the model knows of a row or a plain key. A zero deadline means none.
type fact struct {
	value    string
	deadline time.Time
}

func (x fact) hasExpired() bool { return !x.deadline.IsZero() && x.deadline.Before(time.Now()) }

// service is a program that makes mistakes, with a model of its store. Rows are named "TENANT ID", and plain keys
// "keys/TENANT/ID".
type service struct {
	*fixture
	accounts
	random *rand.Rand
	model  map[string]fact
	// mistakes has what each mistake removed, without the keys that were written since.
	mistakes []map[string]fact
	// firsts has the first revision of each mistake.
	firsts []kv.Revision
	values int
}

func TestUndoingOneMistakeAmongDeletesTTLsAndWritesMatchesAModel(t *testing.T) {
	t.Parallel()
	first := flag.Lookup("seed").Value.(flag.Getter).Get().(uint64)
	for seed := first; seed < first+tier.Pick[uint64](6, 200); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			run(t, 1, nil, func(t *testing.T, f *fixture) {
				if seed%2 == 1 { // The table has the layout of earlier releases.
					f.write(`accounts/catalog={"format":1}`)
				}
				rows := f.newAccounts()
				s := &service{
					fixture: f, accounts: rows, random: rand.New(rand.NewPCG(seed, 1)), model: map[string]fact{},
				}
				s.work(40)
				for i := range 3 {
					s.mistake(i)
					s.work(25)
				}
				if s.random.IntN(2) == 0 {
					require.NoError(t, f.store.Compact(f.ctx, f.write("other=1")))
				}
				s.undo(int(seed % 3))
				s.compare()
				s.work(25)
				f.Restart(0)
				f.SetLeader(0)
				f.store = f.Store(0)
				s.undo(int(seed % 3)) // A repetition must not revive what was deleted in between.
				for range 4 {         // The keys that came back have to expire in time, too.
					s.compare()
					time.Sleep(25 * time.Second)
				}
			})
		})
	}
}

func (s *service) ttl() time.Duration {
	return []time.Duration{0, 0, 15 * time.Second, 70 * time.Second, time.Hour}[s.random.IntN(5)]
}

func (s *service) set(name, value string, ttl time.Duration) {
	s.model[name] = fact{value: value}
	if ttl > 0 {
		s.model[name] = fact{value, time.Now().Add(ttl)}
	}
	for _, removed := range s.mistakes {
		delete(removed, name)
	}
}

func (s *service) newValue() string {
	s.values++
	return fmt.Sprint("v", s.values)
}

func (s *service) putRow(key accountKey, value string, ttl time.Duration) {
	require.NoError(s.t, s.rows.On(s.store).PutWith(s.ctx, key, value, table.PutOptions{TTL: ttl, RemoveTTL: ttl == 0}))
	s.set(key.String(), value, ttl)
}

// putKey uses lease unless that is 0.
func (s *service) putKey(name string, lease kv.LeaseID, ttl time.Duration) {
	var err error
	if lease == 0 && ttl > 0 {
		lease, err = s.store.Grant(s.ctx, ttl)
		require.NoError(s.t, err)
	}
	value := s.newValue()
	_, err = s.store.PutWith(s.ctx, []byte(name), []byte(value), kv.PutOptions{Lease: lease})
	require.NoError(s.t, err)
	s.set(name, value, ttl)
}

func (s *service) hasValue(value string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(s.model)), func(x fact) bool { return x.value == value })
}

// work writes, and deletes on purpose.
func (s *service) work(steps int) {
	for range steps {
		key := accountKey{fmt.Sprint("t", s.random.IntN(3)), s.random.IntN(14)}
		name := fmt.Sprintf("keys/%s/%d", key.Tenant, key.ID)
		switch s.random.IntN(12) {
		case 0, 1, 2:
			s.putRow(key, s.newValue(), s.ttl())
		case 3, 4:
			s.putKey(name, 0, s.ttl())
		case 5, 6, 7:
			if s.random.IntN(2) == 0 { // Even a row that a mistake has removed can be deleted on purpose.
				s.putRow(key, s.newValue(), 0)
			}
			require.NoError(s.t, s.rows.On(s.store).Delete(s.ctx, key))
			delete(s.model, key.String())
		case 8, 9:
			s.putKey(name, 0, 0)
			_, err := s.store.Delete(s.ctx, []byte(name))
			require.NoError(s.t, err)
			delete(s.model, name)
		case 10: // Another row takes a unique value that has become free.
			for _, removed := range s.mistakes {
				if x := removed[key.String()]; x.value != "" && x.deadline.IsZero() && !s.hasValue(x.value) {
					s.putRow(accountKey{"new", s.values}, x.value, 0)
					s.values++
				}
			}
		default:
			time.Sleep(3 * time.Second)
		}
	}
}

// mistake deletes the rows of a tenant in batches, or its plain keys by prefix, or revokes their lease.
func (s *service) mistake(n int) {
	tenant, kind := fmt.Sprint("t", n), s.random.IntN(4)
	var lease kv.LeaseID
	var err error
	if kind == 0 {
		lease, err = s.store.Grant(s.ctx, 70*time.Second)
		require.NoError(s.t, err)
	}
	var names []string
	for id := range 14 {
		names = append(names, fmt.Sprintf("keys/%s/%d", tenant, id))
		switch kind {
		case 0:
			s.putKey(names[id], lease, 70*time.Second)
		case 1:
			s.putKey(names[id], 0, s.ttl())
		default:
			names[id] = accountKey{tenant, id}.String()
			s.putRow(accountKey{tenant, id}, s.newValue(), s.ttl())
		}
	}
	removed := map[string]fact{}
	s.mistakes = append(s.mistakes, removed)
	s.firsts = append(s.firsts, s.write("other=1")+1)
	// A batch takes the first rows that are left. One that is written behind it stays.
	take := func(int) {
		stored := s.read()
		for _, name := range names {
			if x, known := s.model[name]; known && stored[name] == "" {
				removed[name] = x
				delete(s.model, name)
			}
		}
		s.work(4)
	}
	switch kind {
	case 0:
		err = s.store.Revoke(s.ctx, lease)
		take(0)
	case 1:
		_, err = s.store.DeletePrefix(s.ctx, []byte("keys/"+tenant+"/"))
		take(0)
	default:
		_, err = s.rows.Query().Prefix(tenant).Delete(s.ctx, s.store, table.BulkOptions{BatchRows: 4, Progress: take})
	}
	require.NoError(s.t, err)
}

func (s *service) undo(n int) {
	found, _ := s.deletes(undo.DeletesOptions{})
	i := slices.IndexFunc(found.Deletes, func(d undo.LargeDelete) bool { return d.Revision == s.firsts[n] })
	require.NotEqual(s.t, -1, i, "revision %d is not in %v", s.firsts[n], found.Deletes)
	result, err := undo.Prefix(s.ctx, s.Client(), undo.Options{Delete: found.Deletes[i].ID})
	var lost uint64
	for name, x := range s.mistakes[n] {
		if s.hasValue(x.value) {
			lost++
		} else {
			s.model[name] = x
			delete(s.mistakes[n], name)
		}
	}
	require.Equal(s.t, lost, result.Lost)
	if lost > 0 {
		require.ErrorIs(s.t, err, undo.ErrIncomplete)
	} else {
		require.NoError(s.t, err)
	}
}

func (s *service) read() map[string]string {
	stored := map[string]string{}
	for word := range strings.FieldsSeq(s.content("keys/")) {
		name, value, _ := strings.Cut(word, "=")
		stored[name] = value
	}
	for row, err := range s.rows.Query().Rows(s.ctx, s.store) {
		require.NoError(s.t, err)
		stored[row.Key.String()] = row.Value
	}
	return stored
}

func (s *service) compare() {
	got, want := s.read(), map[string]string{}
	for name, x := range s.model {
		if time.Since(x.deadline).Abs() < 2*time.Second { // A lease ends a little late.
			delete(got, name)
		} else if !x.hasExpired() {
			want[name] = x.value
		}
	}
	require.Equal(s.t, want, got)
	s.requireValidIndexes(s.accounts)
}
