package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
)

// scenarioShare divides the rate of requests, because several scenarios run at once.
const scenarioShare = 5

// deployment is the site of a scenario. Its hosts cache DNS answers, and its deployer sets the records.
type deployment struct {
	*site
	scenario  scenario
	network   *network
	resolvers map[host]*testproc.Process
	// staging has the replicas that must never become ready.
	staging []*replica
}

// runScenario runs the first scenario of o, and prints one line about it.
func runScenario(ctx context.Context, s *site, n *network, o options) error {
	d := &deployment{site: s, scenario: o.scenarios[0], network: n, resolvers: map[host]*testproc.Process{}}
	s.setup = d.setUpHost
	s.balancer.interval *= scenarioShare
	s.balancer.workloads = []workload{&orders{}}
	if !d.scenario.noArchive {
		s.balancer.workloads = []workload{&guideOrders{}}
		s.versions = []string{o.guide}
		s.env = d.guideSettings(seedName)
	}
	s.meter.begin(d.scenario.name, time.Now())
	err := d.run(ctx)
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	r := s.meter.read(time.Now())
	if r.Failed > 0 && !d.scenario.fault {
		err = errors.Join(err, fmt.Errorf("%d requests to ready replicas failed, the first %w", r.Failed, r.firstFailure))
	}
	outcome := report{Steps: []result{r}}
	verdict := "passed"
	if err != nil {
		err = fmt.Errorf("scenario %s: %w", r.Step, err)
		s.log.Print(err)
		outcome.Error = err.Error()
		verdict = "FAILED"
	}
	if o.json {
		return errors.Join(err, outcome.write(os.Stdout, true))
	}
	fmt.Printf("%s: %s in %s, longest pause %s, %d writes acknowledged, %d failed\n",
		r.Step, verdict, seconds(r.Duration), seconds(r.Pause), r.Acknowledged, r.Failed)
	return err
}

func (d *deployment) run(ctx context.Context) error {
	if err := d.do(ctx, switchName, startNew, serve, configure); err != nil {
		return fmt.Errorf("the first start: %w", err)
	}
	if err := d.do(ctx, slices.Concat(d.scenario.actions, []action{serve, checkService})...); err != nil {
		return err
	}
	if d.scenario.noArchive {
		return nil
	}
	// Only a restore shows whether the archive has followed the right cluster.
	if err := d.do(ctx, stopOld, switchName, startNew, serve, checkService); err != nil {
		return fmt.Errorf("the last restart from the archive: %w", err)
	}
	return nil
}

func (d *deployment) do(ctx context.Context, actions ...action) error {
	for _, next := range actions {
		if err := next(ctx, d); err != nil {
			return err
		}
	}
	return nil
}

func (d *deployment) archive() string { return filepath.Join(d.dir, "archive") }

func (d *deployment) guideSettings(seed string) map[string]string {
	return map[string]string{"ORDERS_SEEDS": seed + ":7412", "ORDERS_ARCHIVE": d.archive(),
		"ORDERS_ADMIN": ":7413", "LEDGERKV_METRICS_TOKEN": guideMetricsToken}
}

const guideMetricsToken = "the-token-of-the-drill"

var (
	clusterIDMetric = regexp.MustCompile(`(?m)^ledgerkv_cluster_info\{.*cluster_id="([^"]+)"`)
	backupMetric    = regexp.MustCompile(`(?m)^ledgerkv_archive_last_backup_time_seconds\S* [1-9]`)
)

// configure waits for the first backup, and gives later replicas the cluster's ID, as the guide advises.
func configure(ctx context.Context, d *deployment) error {
	if d.scenario.noArchive {
		delete(d.env, bootstrapWaitVariable) // Only the default wait keeps later replicas from forming a cluster.
		return nil
	}
	return await(ctx, readyLimit, "there is no backup", func(ctx context.Context) error {
		for _, r := range d.running {
			metrics, err := fetch(ctx, adminClient(guideMetricsToken), "GET", r.host.address()+":7413/metrics", nil)
			if err != nil {
				return err
			}
			if id := clusterIDMetric.FindSubmatch(metrics); id != nil && backupMetric.Match(metrics) {
				d.env["ORDERS_CLUSTER_ID"] = string(id[1])
				return nil
			}
		}
		return errors.New("no replica's metrics have a cluster ID and the time of a backup")
	})
}

// checkService makes sure that each replica accepts orders, has all acknowledged ones, and is healthy.
func checkService(ctx context.Context, d *deployment) error {
	for _, r := range d.running {
		if err := d.balancer.check(ctx, r); err != nil {
			return err
		}
		if err := r.call(ctx, "GET", "/healthz", nil); err != nil {
			return err
		}
	}
	return checkUnready(ctx, d.staging)
}

// checkUnready makes sure that the replicas run, and say that they are not ready.
func checkUnready(ctx context.Context, replicas []*replica) error {
	for _, r := range replicas {
		var answer error
		err := await(ctx, readyLimit, "a replica does not answer", func(ctx context.Context) error {
			answer = r.call(ctx, "GET", "/readyz", nil)
			if r.hasExited() || hasStatus(answer, http.StatusServiceUnavailable) {
				return nil
			}
			return answer
		})
		switch {
		case err != nil:
			return err
		case r.hasExited():
			return fmt.Errorf("%v has ended by itself: %v", r, r.process.Wait())
		case answer == nil:
			return fmt.Errorf("%v is ready, although the archive belongs to a cluster with another secret", r)
		}
	}
	return nil
}

// newest returns the last set of replicas that was started.
func (d *deployment) newest() []*replica { return d.started[len(d.started)-voters:] }

// nextAddresses returns those that the next set of replicas will have.
func (d *deployment) nextAddresses() (addresses []string) {
	for i := range voters {
		addresses = append(addresses, host(len(d.started)+1+i).address())
	}
	return addresses
}

// setUpHost starts a host's resolver, and holds its process until release.
func (d *deployment) setUpHost(h host, p *testproc.Process) error {
	resolver, err := launchDNS(p.Cmd.Process.Pid, filepath.Join(d.dir, h.name()+".dns.log"), "--server="+gateway)
	if err != nil {
		return err
	}
	d.resolvers[h] = resolver
	go func() {
		<-p.Done()
		resolver.Kill() // It would keep the host's address alive.
	}()
	return hold(p.Cmd.Process)
}

// release lets the newest replicas run. Setting up their hosts takes longer than the shortest overlaps.
func (d *deployment) release() error {
	d.log.Printf("releasing %v", d.newest())
	for _, r := range d.newest() {
		if err := resume(r.process.Cmd.Process); err != nil {
			return err
		}
	}
	return nil
}

// point changes a name, and waits until the DNS server has the new answer.
func (d *deployment) point(ctx context.Context, name string, addresses []string) error {
	d.log.Printf("pointing %s at %v", name, addresses)
	if err := d.network.publish(name, addresses); err != nil {
		return err
	}
	return d.awaitAnswer(ctx, gateway, name)
}

// refillCache makes a host's resolver forget the seed, and look it up again.
func (d *deployment) refillCache(ctx context.Context, h host) error {
	resolver := d.resolvers[h]
	clearings := func() int { return strings.Count(resolver.Output(), "cleared cache") }
	before := clearings()
	if err := resolver.Signal(syscall.SIGHUP); err != nil {
		return err
	}
	err := await(ctx, dnsLimit, "a resolver has not cleared its cache", func(context.Context) error {
		if clearings() == before {
			return fmt.Errorf("it has printed %q", resolver.Output())
		}
		return nil
	})
	if err != nil {
		return err
	}
	return d.awaitAnswer(ctx, h.address(), seedName)
}

// awaitAnswer waits until a server on the bridge resolves a name to its published addresses.
func (d *deployment) awaitAnswer(ctx context.Context, server, name string) error {
	resolver := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, server+":53")
	}}
	expected := slices.Sorted(slices.Values(d.network.records[name]))
	return await(ctx, dnsLimit, server+" does not resolve "+name, func(ctx context.Context) error {
		found, err := resolver.LookupHost(ctx, name+".")
		slices.Sort(found)
		if err == nil && !slices.Equal(found, expected) {
			return fmt.Errorf("expected %v, found %v", expected, found)
		}
		return err
	})
}
