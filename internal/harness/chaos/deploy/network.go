package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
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
)

// network is a bridge with a DNS server. It lasts as long as the drill's namespaces.
type network struct {
	hostsFile string
	dns       *testproc.Process
}

func newNetwork(dir string) (*network, error) {
	n := &network{hostsFile: filepath.Join(dir, "hosts")}
	resolvConf := filepath.Join(dir, "resolv.conf")
	err := errors.Join(
		os.WriteFile(resolvConf, []byte("nameserver "+gateway+"\n"), 0o644),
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
	dns := exec.Command("dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts",
		"--local=/#/", "--addn-hosts="+n.hostsFile)
	n.dns, err = testproc.Launch(dns, filepath.Join(dir, "dnsmasq.log"))
	return n, err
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
	published := ""
	for clock.Sleep(ctx, dnsInterval) == nil {
		select {
		case <-n.dns.Done():
			return fmt.Errorf("dnsmasq has ended: %s", n.dns.Output())
		default:
		}
		var hosts strings.Builder
		for _, address := range addresses() {
			fmt.Fprintln(&hosts, address, seedName)
		}
		// SIGHUP would end a dnsmasq that has not installed its handler yet.
		if hosts.String() == published || !strings.Contains(n.dns.Output(), "started") {
			continue
		}
		published = hosts.String()
		if err := os.WriteFile(n.hostsFile+".new", []byte(published), 0o644); err != nil {
			return err
		}
		if err := os.Rename(n.hostsFile+".new", n.hostsFile); err != nil {
			return err
		}
		if err := n.dns.Signal(syscall.SIGHUP); err != nil {
			return fmt.Errorf("reloading dnsmasq: %w", err)
		}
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

// boot runs a program as the only process of the host. The host's address disappears when the program ends.
func (h host) boot(program, dir string, env []string, log string) (*testproc.Process, error) {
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
