package config

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"net"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
)

// etcdFlags are the flags for the etcd port's address, security and limits.
type etcdFlags struct {
	advertise                  string
	explicitAuth, tls12        boolValue
	maxTxnOps, maxRequestBytes int64
}

func (f *etcdFlags) define(flags *flag.FlagSet) {
	flags.StringVar(&f.advertise, "etcd-advertise", "",
		"`host:port` at which etcd clients reach this node, shown in etcd's member list\n"+
			"(default --etcd, with the host of the client address if --etcd means all interfaces)")
	flags.Var(&f.explicitAuth, "etcd-explicit-auth",
		`do not enable authentication when etcdctl adds the first user; allow "etcdctl auth disable"`)
	flags.Var(&f.tls12, "etcd-tls12", "also accept TLS 1.2 at the etcd port")
	flags.Int64Var(&f.maxTxnOps, "etcd-max-txn-ops", 0,
		"maximum `number` of comparisons, and of operations per branch, in an etcd transaction (default 128)")
	flags.Int64Var(&f.maxRequestBytes, "etcd-max-request-bytes", 0,
		"maximum size of an etcd put or transaction, in `bytes` (default 1.5 MiB)")
}

func (f *etcdFlags) apply(c *Config) {
	c.EtcdAdvertise = cmp.Or(f.advertise, c.EtcdAdvertise)
	f.explicitAuth.apply(&c.EtcdExplicitAuth)
	f.tls12.apply(&c.EtcdTLS12)
	c.EtcdMaxTxnOps = cmp.Or(f.maxTxnOps, c.EtcdMaxTxnOps)
	c.EtcdMaxRequestBytes = cmp.Or(f.maxRequestBytes, c.EtcdMaxRequestBytes)
}

func (c *Config) checkEtcdPort() (faults []error) {
	if c.Etcd == "" && (c.EtcdAdvertise != "" || c.EtcdExplicitAuth || c.EtcdTLS12) {
		faults = append(faults,
			errors.New("etcd: etcd_advertise, etcd_explicit_auth and etcd_tls12 need the etcd port"))
	}
	if c.EtcdTLS12 && !c.UsesTLS() {
		faults = append(faults, errors.New("etcd_tls12: expected tls to be set, found a node without TLS"))
	}
	if n := c.EtcdMaxTxnOps; n < 0 || n > kvlimit.MaxOps {
		faults = append(faults, fmt.Errorf("etcd_max_txn_ops: expected 1 to %d, found %d", kvlimit.MaxOps, n))
	}
	if n := c.EtcdMaxRequestBytes; n != 0 && (n < 1024 || n > kvlimit.MaxValueBytes) {
		faults = append(faults, fmt.Errorf(
			"etcd_max_request_bytes: expected 1024 to %d, the most that a log entry holds, found %d",
			kvlimit.MaxValueBytes, n))
	}
	if c.EtcdAdvertise == "" {
		return faults
	}
	host, _, _ := net.SplitHostPort(c.EtcdAdvertise)
	err := checkAddress(c.EtcdAdvertise)
	switch {
	case err != nil:
	case len(c.EtcdAdvertise) > kvmachine.MaxAddressBytes:
		err = fmt.Errorf("expected at most %d bytes, found %d", kvmachine.MaxAddressBytes, len(c.EtcdAdvertise))
	case net.ParseIP(host).IsUnspecified():
		err = fmt.Errorf("expected a host that clients can connect to, found %s", host)
	}
	if err != nil {
		faults = append(faults, fmt.Errorf("etcd_advertise: %w", err))
	}
	return faults
}
