package serve

import (
	"fmt"
	"log/slog"
	"net"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/node/admission"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/secure"
)

// checkConfig implements "server --check" for settings that have passed validation.
func checkConfig(dir string, c *config.Config, call *cli.Call) error {
	given := *c
	c.SetName(dir)
	identity, err := c.Identity(dir)
	if err != nil {
		return err
	}
	if err := checkLimits(dir, *c); err != nil {
		return err
	}
	if err := checkClusterID(dir, c); err != nil {
		return err
	}
	if identity == nil && !c.Insecure {
		if err := datadir.CheckNeverTLS(fs.OS, dir); err != nil {
			return err
		}
	}
	warnings := identity.Warnings()
	if err := checkCertificate(identity, c); err != nil && hasPeers(dir, c) {
		return fmt.Errorf("peers or clients would refuse the node's certificate:\n%w", err)
	} else if err != nil {
		// A single node works with a certificate that is valid only for server authentication.
		warnings = append(warnings, "peers or clients would refuse the node's certificate:\n"+err.Error())
	}
	for _, warning := range warnings {
		fmt.Fprintln(call.Err, "warning: "+warning)
	}
	return output.WriteJSON(call.Out, &given)
}

// checkClusterID refuses an expected ID that the directory contradicts.
func checkClusterID(dir string, c *config.Config) error {
	expected, err := identity.Parse(c.ClusterID)
	if err != nil || expected.IsZero() {
		return err
	}
	held, err := node.ReadIdentity(nil, dir)
	if err != nil {
		return nil // The directory is new, or the node itself reports what is wrong with it.
	}
	file, err := identity.Load(fs.OS, dir, held.Directory)
	if err == nil && !file.ID.IsZero() && !file.Matches(expected) {
		return fmt.Errorf("cluster_id: expected cluster %s, but %s belongs to cluster %s", expected, dir, file.ID)
	}
	return err
}

// checkLimits applies the library's own validation, which knows more limits than package config.
func checkLimits(dir string, c config.Config) error {
	c.Archive = config.Archive{} // its credentials may exist only in the service's environment
	opts, err := hostOptions(dir, "", &c, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	return opts.Validate()
}

// checkCertificate verifies a node's certificate as its peers would, and as clients that are
// redirected to it would. identity may be nil.
func checkCertificate(identity *secure.Identity, c *config.Config) error {
	var hosts []string
	if host, _, err := net.SplitHostPort(c.Self().Client); err == nil && !net.ParseIP(host).IsUnspecified() {
		hosts = append(hosts, host)
	}
	return identity.CheckSelf(c.ID, c.Cluster, hosts...)
}

// hasPeers reports whether a node expects other nodes, or has met any.
func hasPeers(dir string, c *config.Config) bool {
	if len(c.Members()) > 1 || c.Joins() || c.AllowJoin || len(c.Seeds) > 0 {
		return true
	}
	held, err := admission.ReadIdentity(nil, dir)
	return err == nil && len(held.Pins) > 0
}
