package serve

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	accesscmd "github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/access"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/secure"
)

// A dev cluster with TLS keeps its certificates in devCerts, next to the nodes' directories. Its
// first user is devUser.
const (
	devCerts = "certs"
	devUser  = "root"
	devDays  = 10 * 365
)

// makeCertificates creates a certificate authority, and certificates for the nodes and devUser.
func (l *Layout) makeCertificates(nodes []config.Peer) error {
	const validFor = devDays * 24 * time.Hour
	at := accesscmd.Certificates{Dir: filepath.Join(l.Dir, devCerts)}
	authority, pair, err := secure.NewAuthority(devCluster, validFor+24*time.Hour)
	if err != nil {
		return err
	}
	if err := at.Save(accesscmd.AuthorityName, pair); err != nil {
		return err
	}
	for _, n := range nodes {
		if pair, err = authority.Node(n.ID, []string{"127.0.0.1", "localhost"}, validFor); err != nil {
			return err
		}
		if err := at.Save(n.ID, pair); err != nil {
			return err
		}
	}
	if pair, err = authority.Client(devUser, validFor); err != nil {
		return err
	}
	return at.Save(devUser, pair)
}

// tlsOf returns a node's TLS configuration, with paths relative to its directory.
func tlsOf(node string) *config.TLS {
	at := func(name string) string { return filepath.Join("..", devCerts, name) }
	return &config.TLS{Cert: at(node + ".crt"), Key: at(node + ".key"), CA: at(accesscmd.AuthorityName + ".crt")}
}

// Files returns devUser's TLS files, with absolute paths.
func (l *Layout) Files() (secure.Options, error) {
	dir, err := filepath.Abs(filepath.Join(l.Dir, devCerts))
	return secure.Options{
		CA:   filepath.Join(dir, accesscmd.AuthorityName+".crt"),
		Cert: filepath.Join(dir, devUser+".crt"),
		Key:  filepath.Join(dir, devUser+".key"),
	}, err
}

// addFirstUser enables authentication so that the cluster behaves like one in production. It does
// nothing if the access state has ever been changed.
func (c *cluster) addFirstUser(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, readyWait)
	defer cancel()
	err := c.client.UpdateAccess(ctx, func(state *access.State) ([]access.Change, error) {
		if state.Version > 0 {
			return nil, nil
		}
		return []access.Change{access.SetUser(access.User{Name: devUser, Roles: []string{access.AdminRole}})}, nil
	})
	if err != nil && !errors.Is(err, client.ErrDenied) { // denied: devUser is no longer an administrator
		return fmt.Errorf("creating the first user: %w", err)
	}
	return nil
}

// clientOptions returns the options of dev's own client.
func (c *cluster) clientOptions(endpoints []string) (client.Options, error) {
	opts := client.Options{Endpoints: endpoints, Agent: "ledgerkv-dev"}
	if c.files == (secure.Options{}) {
		return opts, nil
	}
	identity, err := secure.Load(c.files)
	opts.TLS = identity
	return opts, err
}
