package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
)

const (
	stagingName = "staging.internal"
	// refusalTime outlasts a DNS cache, and the time for which empty replicas watch an archive.
	refusalTime = 40 * time.Second
	// restoreTime is enough to restore the archive of a cluster that has stopped.
	restoreTime = 10 * time.Second
	// trafficTime is how long new replicas take orders before the deployer continues.
	trafficTime = 2 * time.Second
)

// scenario is a deployment that could leave two clusters, or none.
type scenario struct {
	name string
	// noArchive selects the drill's own service instead of the guide's.
	noArchive bool
	// fault is set if requests may fail.
	fault bool
	// actions begin when three replicas serve the load.
	actions []action
}

type action func(context.Context, *deployment) error

// scenarios has the longest first, so that the others run beside them.
var scenarios = []scenario{
	{name: "new-secret", actions: []action{
		changeSecret, switchName, startNew, staysUnready(refusalTime), stopOld, staysUnready(restoreTime), forgetMembers,
	}},
	{name: "staging-live", actions: []action{startStaging, staysUnready(refusalTime)}},
	{name: "staging-stopped", actions: []action{stopOld, startStaging, staysUnready(refusalTime), switchName, startNew}},
	{name: "no-archive", noArchive: true, actions: []action{switchName, startNew, serve, stopOld}},
	{name: "switch", actions: []action{switchName, startNew, serve, stopOld}},
	overlap(0),
	overlap(20 * time.Millisecond),
	overlap(100 * time.Millisecond),
	overlap(300 * time.Millisecond),
	overlap(time.Second),
	overlap(3 * time.Second),
	{name: "overlap-joined", actions: []action{extendName, startNew, serve, stopOld, trimName}},
	{name: "overlap-none", actions: []action{stopOld, switchName, startNew}},
}

// overlap has a deployer that ignores readiness. It stops the old replicas a fixed time after the new ones start.
func overlap(headStart time.Duration) scenario {
	wait := func(ctx context.Context, _ *deployment) error { return clock.Sleep(ctx, headStart) }
	return scenario{
		name: "overlap-" + headStart.String(), fault: true, actions: []action{extendName, startNew, wait, stopOld, trimName},
	}
}

func scenarioNames() string {
	var names []string
	for _, s := range scenarios {
		names = append(names, s.name)
	}
	return strings.Join(names, ",")
}

// selectScenarios parses a list with commas. The first word of a name selects all scenarios that begin with it.
func selectScenarios(list string) ([]scenario, error) {
	selected := map[string]bool{}
	for name := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' }) {
		known := false
		for _, s := range scenarios {
			if name == "all" || name == s.name || strings.HasPrefix(s.name, name+"-") {
				selected[s.name] = true
				known = true
			}
		}
		if !known {
			return nil, fmt.Errorf("-scenarios: expected all, or some of %s, found %q", scenarioNames(), name)
		}
	}
	return slices.DeleteFunc(slices.Clone(scenarios), func(s scenario) bool { return !selected[s.name] }), nil
}

// switchName moves the seed to the next replicas. The running ones keep the old answer for a whole TTL.
func switchName(ctx context.Context, d *deployment) error {
	for _, r := range d.running {
		if err := d.refillCache(ctx, r.host); err != nil {
			return err
		}
	}
	return d.point(ctx, seedName, d.nextAddresses())
}

// extendName adds the next replicas to the seed.
func extendName(ctx context.Context, d *deployment) error {
	return d.point(ctx, seedName, append(d.addresses(), d.nextAddresses()...))
}

// trimName removes the stopped replicas from the seed.
func trimName(ctx context.Context, d *deployment) error { return d.point(ctx, seedName, d.addresses()) }

// startNew starts three empty replicas at once, behind the load balancer.
func startNew(ctx context.Context, d *deployment) error {
	for _, zone := range zones {
		if err := d.start(ctx, zone, ""); err != nil {
			return err
		}
	}
	return d.release()
}

// startStaging starts three replicas that share only the archive with the others. They get none of the load.
func startStaging(ctx context.Context, d *deployment) error {
	secret, env := d.secret, d.env
	defer func() { d.secret, d.env = secret, env }()
	d.secret = newSecret()
	d.env = d.guideSettings(stagingName)
	if err := d.point(ctx, stagingName, d.nextAddresses()); err != nil {
		return err
	}
	for _, zone := range zones {
		if _, err := d.boot(zone, "", d.schema); err != nil {
			return err
		}
	}
	d.staging = d.newest()
	return d.release()
}

func stopOld(ctx context.Context, d *deployment) error { return d.stop(ctx, d.oldest(voters)...) }

func changeSecret(_ context.Context, d *deployment) error {
	d.secret = newSecret()
	return nil
}

// forgetMembers is the operator's step after a lost secret.
func forgetMembers(_ context.Context, d *deployment) error {
	d.log.Print("removing the archive's records of members")
	return os.RemoveAll(filepath.Join(d.archive(), "members"))
}

// serve waits until all replicas are ready, and lets them take orders.
func serve(ctx context.Context, d *deployment) error {
	if err := d.awaitReady(ctx); err != nil {
		return err
	}
	return clock.Sleep(ctx, trafficTime)
}

// staysUnready watches the newest replicas.
func staysUnready(period time.Duration) action {
	return func(ctx context.Context, d *deployment) error {
		for began := time.Now(); time.Since(began) < period; {
			if err := checkUnready(ctx, d.newest()); err != nil {
				return err
			}
			if err := clock.Sleep(ctx, pollInterval); err != nil {
				return err
			}
		}
		return nil
	}
}
