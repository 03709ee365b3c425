package main

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
)

const (
	// voters is the service's option Voters.
	voters = 3
	// stopLimit is how long Docker waits before it kills a container.
	stopLimit = 10 * time.Second
	// readyLimit is how long a replica may take to become ready. Seven at once take long on a busy machine.
	readyLimit = 2 * time.Minute
	// voteLimit is how long the cluster may take to replace a voter.
	voteLimit    = 30 * time.Second
	pollInterval = 100 * time.Millisecond
)

var zones = []string{"a", "b", "c"}

// site is the deployer: it starts and stops replicas. One goroutine calls its methods, except for addresses.
type site struct {
	dir      string
	secret   string
	log      *log.Logger
	balancer *balancer
	meter    *meter
	jobs     *jobs
	// abort ends the drill with an error.
	abort context.CancelCauseFunc
	// versions are the service's executables. New replicas run the first.
	versions []string
	// schema is that of new replicas.
	schema schema
	// env has more environment variables for new replicas, and setup prepares their hosts.
	env   map[string]string
	setup hostSetup
	// running has the oldest replica first.
	running []*replica

	mu sync.Mutex
	// started has every replica so far.
	started []*replica
}

func newSecret() string {
	secret := make([]byte, 32)
	_, _ = rand.Read(secret) // It never fails.
	return hex.EncodeToString(secret)
}

// addresses returns those of the processes that have not exited.
func (s *site) addresses() (addresses []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.started {
		if !r.hasExited() {
			addresses = append(addresses, r.host.address())
		}
	}
	return addresses
}

// nextVersion makes new replicas run the next version, if there is one, and the other schema. Deployments thus
// take turns to roll the schema change out and back.
func (s *site) nextVersion() {
	if s.schema == oldSchema {
		s.schema = newSchema
	} else {
		s.schema = oldSchema
	}
	if len(s.versions) > 1 {
		s.versions = s.versions[1:]
	}
}

// boot starts a process on a new host. It gets an empty disk if disk is "".
func (s *site) boot(zone, disk string, schema schema) (*replica, error) {
	r := &replica{host: host(len(s.started) + 1), zone: zone, disk: disk, schema: schema}
	r.client = &http.Client{Timeout: callTimeout, Transport: &http.Transport{MaxIdleConnsPerHost: 8}}
	if disk == "" {
		r.disk = filepath.Join(s.dir, r.String())
	}
	if err := os.MkdirAll(r.disk, 0o755); err != nil {
		return nil, err
	}
	s.log.Printf("starting %v at %s in zone %s with disk %s and the %s schema",
		r, r.host.address(), zone, filepath.Base(r.disk), schema)
	var err error
	env := []string{"ORDERS_SECRET=" + s.secret, "ZONE=" + zone, "ORDERS_SCHEMA=" + string(schema)}
	for name, value := range s.env {
		env = append(env, name+"="+value)
	}
	r.process, err = r.host.boot(s.versions[0], r.disk, env, filepath.Join(s.dir, r.String()+".log"), s.setup)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.started = append(s.started, r)
	return r, nil
}

// start boots a replica, and adds it to the load balancer.
func (s *site) start(ctx context.Context, zone, disk string) error {
	r, err := s.boot(zone, disk, s.schema)
	if err != nil {
		return err
	}
	s.running = append(s.running, r)
	s.balancer.add(ctx, r)
	go func() {
		err := r.process.Wait()
		if !r.ending.Load() {
			s.abort(fmt.Errorf("%v has ended by itself: %v", r, err))
		}
	}()
	return nil
}

// add starts n replicas at once, each in the zone that has the fewest, and waits until they are ready.
func (s *site) add(ctx context.Context, n int) error {
	for range n {
		zone := slices.MinFunc(zones, func(a, b string) int { return len(s.inZone(a)) - len(s.inZone(b)) })
		if err := s.start(ctx, zone, ""); err != nil {
			return err
		}
	}
	return s.awaitReady(ctx)
}

func (s *site) inZone(zone string) []*replica {
	return slices.DeleteFunc(slices.Clone(s.running), func(r *replica) bool { return r.zone != zone })
}

// oldest returns the n replicas that have run the longest.
func (s *site) oldest(n int) []*replica { return slices.Clone(s.running[:n]) }

func (s *site) awaitReady(ctx context.Context) error {
	return await(ctx, readyLimit, "a replica is not ready", func(ctx context.Context) error {
		for _, r := range s.running {
			if !r.ready.Load() {
				return errors.Join(fmt.Errorf("%v has failed its last probe", r), r.call(ctx, "GET", "/readyz", nil))
			}
		}
		return nil
	})
}

// await calls check until it succeeds. After limit it returns the last error.
func await(ctx context.Context, limit time.Duration, problem string, check func(context.Context) error) error {
	return awaitEvery(ctx, pollInterval, limit, problem, check)
}

// awaitEvery is await with another time between the calls.
func awaitEvery(ctx context.Context, interval, limit time.Duration, problem string,
	check func(context.Context) error,
) error {
	for began := time.Now(); ; {
		err := check(ctx)
		if err == nil {
			return nil
		}
		if time.Since(began) > limit {
			return fmt.Errorf("%s after %v: %w", problem, limit, err)
		}
		if clock.Sleep(ctx, interval) != nil {
			return context.Cause(ctx)
		}
	}
}

// retire takes replicas out of the load balancer.
func (s *site) retire(replicas []*replica) {
	s.running = slices.DeleteFunc(s.running, func(r *replica) bool { return slices.Contains(replicas, r) })
	for _, r := range replicas {
		r.ending.Store(true)
		r.endLoad()
	}
}

// stop lets the replicas' requests finish, sends SIGTERM to all of them at once, and waits until they have exited.
func (s *site) stop(ctx context.Context, replicas ...*replica) error {
	s.retire(replicas)
	for _, r := range replicas {
		r.load.Wait()
		r.client.CloseIdleConnections()
	}
	s.log.Printf("stopping %v", replicas)
	errs := make([]error, len(replicas))
	var stops sync.WaitGroup
	for i, r := range replicas {
		stops.Go(func() { errs[i] = s.terminate(ctx, r) })
	}
	stops.Wait()
	return errors.Join(errs...)
}

func (s *site) terminate(ctx context.Context, r *replica) error {
	began := time.Now()
	if err := r.process.Signal(syscall.SIGTERM); err != nil {
		return fmt.Errorf("stopping %v: %w", r, err)
	}
	select {
	case <-r.process.Done():
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(stopLimit):
		_ = r.process.Stop(syscall.SIGQUIT) // It fails, after it has logged its goroutines.
		return fmt.Errorf("%v has not stopped within %v; its log ends with its goroutines", r, stopLimit)
	}
	s.meter.stopped(time.Since(began))
	s.log.Printf("%v has stopped", r)
	if err := r.process.Wait(); err != nil {
		return fmt.Errorf("%v has stopped with an error: %w", r, err)
	}
	return nil
}

// kill ends replicas with SIGKILL.
func (s *site) kill(replicas ...*replica) {
	s.log.Printf("killing %v", replicas)
	s.retire(replicas)
	for _, r := range replicas {
		r.process.Kill()
	}
}

// awaitVoters waits until all replicas agree on a leader and on the right number of voters, which all run.
func (s *site) awaitVoters(ctx context.Context) (leader *replica, err error) {
	err = await(ctx, voteLimit, "the votes have not settled", func(ctx context.Context) error {
		var views []status
		nodes := map[string]*replica{}
		for _, r := range s.running {
			var view status
			if err := r.call(ctx, "GET", "/status", &view); err != nil {
				return err
			}
			views = append(views, view)
			nodes[view.Node] = r
		}
		first := views[0]
		leader = nodes[first.Leader]
		gone := slices.ContainsFunc(first.Voters, func(node string) bool { return nodes[node] == nil })
		differ := slices.ContainsFunc(views, func(v status) bool {
			return v.Leader != first.Leader || !slices.Equal(v.Voters, first.Voters)
		})
		if leader == nil || len(first.Voters) != voters || gone || differ {
			return fmt.Errorf("%v report %+v", s.running, views)
		}
		return s.checkZones(first.Voters, nodes)
	})
	return leader, err
}

// checkZones returns an error if a zone has replicas and no voter.
func (s *site) checkZones(voting []string, nodes map[string]*replica) error {
	for _, r := range s.running {
		if !slices.ContainsFunc(voting, func(node string) bool { return nodes[node].zone == r.zone }) {
			return fmt.Errorf("none of the voters %v is in zone %s, where %v runs", voting, r.zone, r)
		}
	}
	return nil
}
