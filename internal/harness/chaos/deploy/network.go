package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
)

const (
	seedName = "orders.internal"
	// gateway is the address of the bridge, where the drill and the DNS server are.
	gateway = "10.61.0.1"
	// dnsInterval is the time between updates of the DNS records.
	dnsInterval = time.Second
	// dnsLimit is how long dnsmasq may take to start or to reload.
	dnsLimit = 30 * time.Second
)

// network is a bridge with a DNS server. It lasts as long as the drill's namespaces.
type network struct {
	hostsFile string
	dns       *testproc.Process
	// records has the addresses of each name.
	records map[string][]string
}

// newNetwork makes the hosts ask the given nameserver. A resolver may cache the DNS server's answers for ttl.
func newNetwork(dir, nameserver string, ttl time.Duration) (*network, error) {
	n := &network{hostsFile: filepath.Join(dir, "hosts"), records: map[string][]string{}}
	resolvConf := filepath.Join(dir, "resolv.conf")
	err := errors.Join(
		os.WriteFile(resolvConf, []byte("nameserver "+nameserver+"\n"), 0o644),
		os.WriteFile(n.hostsFile, nil, 0o644))
	if err != nil {
		return nil, err
	}
	if err := mountPrivately(resolvConf); err != nil {
		return nil, err
	}
	// Without an address of its own, a bridge takes that of one of its ports, which come and go.
	err = ip("link set lo up", "link add site address 02:00:00:00:00:01 type bridge",
		"address add "+gateway+"/16 dev site", "link set site up")
	if err != nil {
		return nil, err
	}
	n.dns, err = launchDNS(os.Getpid(), filepath.Join(dir, "dnsmasq.log"),
		"--local=/#/", "--addn-hosts="+n.hostsFile, fmt.Sprint("--local-ttl=", int(ttl.Seconds())))
	return n, err
}

// launchDNS starts dnsmasq in the network namespace of a process.
func launchDNS(pid int, log string, flags ...string) (*testproc.Process, error) {
	cmd := exec.Command("nsenter", "--net", fmt.Sprint("--target=", pid),
		"dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts")
	cmd.Args = append(cmd.Args, flags...)
	p, err := testproc.Launch(cmd, log)
	if err != nil {
		return nil, err
	}
	// SIGHUP would end a dnsmasq that has not installed its handler yet.
	return p, await(context.Background(), dnsLimit, "dnsmasq has not started", func(context.Context) error {
		if output := p.Output(); !strings.Contains(output, "started") {
			return fmt.Errorf("it has printed %q", output)
		}
		return nil
	})
}

// ip runs commands of iproute2.
func ip(commands ...string) error {
	cmd := exec.Command("ip", "-batch", "-")
	cmd.Stdin = strings.NewReader(strings.Join(commands, "\n") + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("ip %q: %w: %s", commands, err, out)
	}
	return nil
}

// serveNames makes the seed resolve to the given addresses, until ctx is done.
func (n *network) serveNames(ctx context.Context, addresses func() []string) error {
	for clock.Sleep(ctx, dnsInterval) == nil {
		select {
		case <-n.dns.Done():
			return fmt.Errorf("dnsmasq has ended: %s", n.dns.Output())
		default:
		}
		if err := n.publish(seedName, addresses()); err != nil {
			return err
		}
	}
	return nil
}

// publish replaces the addresses of a name. The DNS server reads them a moment later.
func (n *network) publish(name string, addresses []string) error {
	if slices.Equal(n.records[name], addresses) {
		return nil
	}
	n.records[name] = addresses
	var hosts strings.Builder
	for name, addresses := range n.records {
		for _, address := range addresses {
			fmt.Fprintln(&hosts, address, name)
		}
	}
	if err := os.WriteFile(n.hostsFile+".new", []byte(hosts.String()), 0o644); err != nil {
		return err
	}
	if err := os.Rename(n.hostsFile+".new", n.hostsFile); err != nil {
		return err
	}
	if err := n.dns.Signal(syscall.SIGHUP); err != nil {
		return fmt.Errorf("reloading dnsmasq: %w", err)
	}
	return nil
}

// host is a machine on the bridge, by number. No number is used twice.
type host int

func (h host) name() string { return fmt.Sprintf("orders-%d", h) }

func (h host) address() string { return fmt.Sprintf("10.61.%d.%d", 1+h/250, 1+h%250) }

func (h host) link() string { return fmt.Sprintf("host%d", h) }

// bootScript waits for a line on its input, which says that eth0 exists. It then configures the host and becomes
// the program.
const bootScript = `set -e
read -r _
echo "$1" >/proc/sys/kernel/hostname
printf '%s\n' 'link set lo up' "address add $2/16 dev eth0" 'link set eth0 up' "route add default via $3" | ip -batch -
exec "$4"`

// hostSetup is called when a host is on the bridge, before its process becomes the program.
type hostSetup func(host, *testproc.Process) error

// boot runs a program on the host, after setup unless that is nil. The address disappears with the last process.
func (h host) boot(program, dir string, env []string, log string, setup hostSetup) (*testproc.Process, error) {
	cmd := exec.Command("sh", "-c", bootScript, "boot", h.name(), h.address(), gateway, program)
	cmd.Dir = dir
	cmd.Env = append([]string{"PATH=" + os.Getenv("PATH")}, env...)
	cmd.SysProcAttr = hostAttributes()
	linked, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	p, err := testproc.Launch(cmd, log)
	if err != nil {
		return nil, err
	}
	err = ip(fmt.Sprintf("link add %s type veth peer name eth0 netns %d", h.link(), cmd.Process.Pid),
		fmt.Sprintf("link set %s master site up", h.link()))
	if err == nil && setup != nil {
		err = setup(h, p)
	}
	if err == nil {
		_, err = fmt.Fprintln(linked)
	}
	if err != nil {
		p.Kill()
		return nil, err
	}
	return p, nil
}

// unplug makes the host silent. Its peers get no reset when its process ends.
func (h host) unplug() error { return ip("link set " + h.link() + " down") }
