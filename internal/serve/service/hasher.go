package service

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"math"
	"net"
	"runtime"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/node"
)

const (
	// maxCachedLogins bounds hasher.cache.
	maxCachedLogins = 16_384
	// The number of logins that may wait for a hash: of one user from one host, from one host, and in
	// total.
	maxUserLogins = 512
	maxHostLogins = 1024
	maxLogins     = 4096
	// cancelPenalty is about the duration of a hash. See hasher.check.
	cancelPenalty = 100 * time.Millisecond
)

// hasher derives keys from passwords, which takes about 100 ms of CPU time. It runs a bounded
// number of hashes in parallel, shares them fairly among clients, and caches correct passwords.
type hasher struct {
	// derive is the slow hash. Tests replace it.
	derive func(password string, salt []byte) rights.PasswordKey
	// slots is the number of hashes that run at once.
	slots int
	// secret keys the cache, so that it holds no plain hash of a password.
	secret string

	mu    sync.Mutex
	cache map[[sha256.Size]byte]rights.PasswordKey
	gates map[gateID]*gate
}

func newHasher() *hasher {
	return &hasher{derive: rights.DeriveKey, slots: max(2, runtime.GOMAXPROCS(0)/2), secret: rand.Text(),
		cache: map[[sha256.Size]byte]rights.PasswordKey{}, gates: map[gateID]*gate{}}
}

// attempt is a password that a client presents.
type attempt struct {
	// address is the client's. user is empty if there is no such user, so that made-up names share
	// one queue.
	address, user, password string
	// salts are tried in order.
	salts [][]byte
	// correct reports whether a key is that of the user's current password.
	correct func(rights.PasswordKey) bool
}

// check returns the key of a correct password. It fails with node.ErrBusy if too many logins are
// waiting, or with ctx's error.
//
// The cache would let an attacker test guesses much faster than hashing does. So a host's logins for
// one user consult it one at a time, and a miss delays the next one for the duration of a hash, even
// if the client cancels.
func (h *hasher) check(ctx context.Context, a attempt) (key rights.PasswordKey, correct bool, err error) {
	host := hostOf(a.address)
	cacheKey := h.cacheKey(a)
	// The caller is not authenticated yet, and may have padded its request. It must not hold memory
	// that real users need.
	if hold := budget.From(ctx); hold != nil {
		hold.BeginTransfer()
		defer hold.EndTransfer()
	}
	// The connection's gate is first, so that one connection has one place in its user's queue.
	queue, err := h.join(
		gateRule{gateID{a.address, a.user, true}, 1, maxUserLogins},
		gateRule{gateID{host, a.user, true}, 1, maxUserLogins},
		gateRule{gateID{client: host}, h.slots, maxHostLogins},
		gateRule{gateID{}, h.slots, maxLogins})
	if err != nil {
		return key, false, err
	}
	if err := queue.pass(ctx, 2); err != nil {
		h.leave(queue)
		return key, false, err
	}
	if key, correct = h.cached(a, cacheKey); !correct {
		if err := queue.pass(ctx, 2); err != nil {
			time.AfterFunc(cancelPenalty, func() { h.leave(queue) })
			return key, false, err
		}
		key, correct = h.cached(a, cacheKey) // another host may have presented it meanwhile
	}
	defer h.leave(queue)
	for i := 0; !correct && i < len(a.salts); i++ {
		key = h.derive(a.password, a.salts[i])
		correct = a.correct(key)
	}
	if correct {
		h.remember(key, cacheKey)
	}
	return key, correct, nil
}

// hash derives the key of a new password. It waits for a slot, but no flood of logins can refuse it.
func (h *hasher) hash(ctx context.Context, password string, salt []byte) (key rights.PasswordKey, err error) {
	queue, _ := h.join(gateRule{gateID{}, h.slots, math.MaxInt})
	defer h.leave(queue)
	if err = queue.pass(ctx, 1); err == nil {
		key = h.derive(password, salt)
	}
	return key, err
}

func hostOf(address string) string {
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return "unknown"
}

func (h *hasher) cacheKey(a attempt) [sha256.Size]byte {
	mac := hmac.New(sha256.New, []byte(h.secret))
	fmt.Fprintf(mac, "%q %s", a.user, a.password)
	return [sha256.Size]byte(mac.Sum(nil))
}

func (h *hasher) cached(a attempt, cacheKey [sha256.Size]byte) (rights.PasswordKey, bool) {
	h.mu.Lock()
	key, found := h.cache[cacheKey]
	h.mu.Unlock()
	return key, found && a.correct(key)
}

// remember caches a key. A full cache loses arbitrary entries.
func (h *hasher) remember(key rights.PasswordKey, cacheKey [sha256.Size]byte) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for old := range h.cache {
		if len(h.cache) < maxCachedLogins {
			break
		}
		delete(h.cache, old)
	}
	h.cache[cacheKey] = key
}

// gate is a semaphore that admits logins in order of arrival. It exists while logins refer to it.
type gate struct {
	id     gateID
	inside chan struct{}
	logins int // guarded by hasher.mu
}

// gateID names the logins that share a gate: those of a connection or host, and optionally of one
// user. The zero value means all.
type gateID struct {
	client, user string
	byUser       bool
}

// gateRule describes a gate: it admits width logins at once, and at most maxLogins refer to it.
type gateRule struct {
	id               gateID
	width, maxLogins int
}

// loginQueue are the gates that one login has to pass, in order.
type loginQueue struct {
	gates  []*gate
	passed int
}

// join reserves a place at each gate, or at none.
func (h *hasher) join(rules ...gateRule) (*loginQueue, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, r := range rules {
		if g := h.gates[r.id]; g != nil && g.logins >= r.maxLogins {
			return nil, fmt.Errorf("%w: %d logins are waiting", node.ErrBusy, g.logins)
		}
	}
	queue := new(loginQueue)
	for _, r := range rules {
		if h.gates[r.id] == nil {
			h.gates[r.id] = &gate{id: r.id, inside: make(chan struct{}, r.width)}
		}
		h.gates[r.id].logins++
		queue.gates = append(queue.gates, h.gates[r.id])
	}
	return queue, nil
}

// pass blocks until the login has passed the next n gates.
func (q *loginQueue) pass(ctx context.Context, n int) error {
	for range n {
		select {
		case q.gates[q.passed].inside <- struct{}{}:
			q.passed++
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// leave releases everything that a login holds.
func (h *hasher) leave(q *loginQueue) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i, g := range q.gates {
		if i < q.passed {
			<-g.inside
		}
		if g.logins--; g.logins == 0 {
			delete(h.gates, g.id)
		}
	}
}
