package lookup

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
)

// dns is a resolver that, like Go's, forgets a lookup when its context ends.
type dns struct {
	Table
	answer  atomic.Pointer[Result]
	lookups atomic.Int64
}

func (d *dns) set(took time.Duration, addresses ...string) {
	r := &Result{Addresses: addresses, Took: took}
	if len(addresses) == 0 {
		r.Err = &net.DNSError{Err: "server misbehaving"}
	}
	d.answer.Store(r)
}

func withDNS(t *testing.T, test func(t *testing.T, d *dns)) {
	synctest.Test(t, func(t *testing.T) {
		d := new(dns)
		d.Resolve = func(ctx context.Context, _ string) ([]string, error) {
			d.lookups.Add(1)
			r := d.answer.Load()
			if err := clock.Sleep(ctx, r.Took); err != nil {
				return nil, err
			}
			return r.Addresses, r.Err
		}
		defer d.Close()
		test(t, d)
	})
}

// dialWithin dials a name on a network in which 192.0.2.1 accepts, 192.0.2.2 refuses, and all others are silent.
func (d *dns) dialWithin(timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	_, err := d.dial(ctx, "db:1", func(ctx context.Context, address string) (net.Conn, error) {
		switch {
		case ctx.Err() != nil:
		case address == "192.0.2.1:1":
			return new(net.TCPConn), nil
		case address == "192.0.2.2:1":
			return nil, syscall.ECONNREFUSED
		}
		<-ctx.Done()
		return nil, ctx.Err()
	})
	return err
}

func TestShortDialsOutlastASlowLookup(t *testing.T) {
	withDNS(t, func(t *testing.T, d *dns) {
		d.set(20*time.Second, "192.0.2.1")
		for range 4 {
			err := d.dialWithin(50 * time.Millisecond)
			require.ErrorIs(t, err, ErrPending)
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.EqualError(t, err, "dial tcp: lookup db: DNS has not answered yet")
			time.Sleep(6 * time.Second)
		}
		require.EqualValues(t, 1, d.lookups.Load())
		require.NoError(t, d.dialWithin(50*time.Millisecond))
	})
}

func TestPromptAnswersAreNotCached(t *testing.T) {
	withDNS(t, func(t *testing.T, d *dns) {
		d.set(time.Millisecond, "192.0.2.1")
		require.NoError(t, d.dialWithin(time.Second))
		d.set(time.Millisecond, "192.0.2.2")
		require.ErrorIs(t, d.dialWithin(time.Second), syscall.ECONNREFUSED)
	})
}

func TestADialWaitsForALookupAfterOneThatFailed(t *testing.T) {
	withDNS(t, func(t *testing.T, d *dns) {
		d.set(10 * time.Second)
		require.ErrorContains(t, d.dialWithin(time.Minute), "server misbehaving")
		d.set(5*time.Second, "192.0.2.1")
		require.ErrorContains(t, d.dialWithin(time.Second), "server misbehaving")
		require.NoError(t, d.dialWithin(time.Minute))
	})
}

func TestDeadAddressesDoNotHideALiveOne(t *testing.T) {
	withDNS(t, func(t *testing.T, d *dns) {
		d.set(0, "2001:db8::1", "192.0.2.2", "192.0.2.3", "192.0.2.1", "192.0.2.4")
		began := time.Now()
		require.NoError(t, d.dialWithin(time.Minute))
		require.Equal(t, 2*stagger, time.Since(began))
	})
}

func TestPollContinuesWithARecentResult(t *testing.T) {
	withDNS(t, func(t *testing.T, d *dns) {
		d.set(0, "192.0.2.1")
		require.NoError(t, d.Poll(t.Context(), "db", Prompt).Err)
		d.set(5*time.Second, "192.0.2.2")
		began := time.Now()
		for range 3 {
			require.Equal(t, Result{Addresses: []string{"192.0.2.1"}, Took: Prompt}, d.Poll(t.Context(), "db", Prompt))
		}
		require.Equal(t, Prompt, time.Since(began))

		time.Sleep(5*time.Second + keep)
		require.ErrorIs(t, d.Poll(t.Context(), "other", Prompt).Err, ErrPending)
		require.Len(t, d.latest, 1)
		require.Equal(t, []string{"192.0.2.2"}, d.Poll(t.Context(), "other", Failover).Addresses)
	})
}

func TestALookupThatHangsIsRepeated(t *testing.T) {
	withDNS(t, func(t *testing.T, d *dns) {
		d.set(time.Hour, "192.0.2.1")
		require.Error(t, d.dialWithin(2*limit))
		d.set(0, "192.0.2.1")
		require.NoError(t, d.dialWithin(time.Second))
	})
}

func TestASilentIPFamilyDoesNotHideTheOther(t *testing.T) {
	withDNS(t, func(t *testing.T, d *dns) {
		var addresses []string
		for i := range 9 {
			addresses = append(addresses, fmt.Sprintf("2001:db8::%d", i+1))
		}
		d.set(0, append(addresses, "192.0.2.1")...)
		require.NoError(t, d.dialWithin(2*stagger))
	})
}

func TestALookupEndsWithTheLastHolder(t *testing.T) {
	withDNS(t, func(t *testing.T, d *dns) {
		d.set(30*time.Second, "192.0.2.1")
		first, second := d.Hold(), d.Hold()
		require.ErrorIs(t, d.Poll(t.Context(), "abandoned", Prompt).Err, ErrPending)
		first()
		first()
		require.ErrorIs(t, d.Poll(t.Context(), "abandoned", Prompt).Err, ErrPending)
		require.EqualValues(t, 1, d.lookups.Load())

		began := time.Now()
		second()
		d.running.Wait()
		require.Zero(t, time.Since(began))

		time.AfterFunc(time.Second, d.Hold())
		require.NoError(t, d.Await(t.Context(), "awaited").Err)
	})
}
