package ours

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/ledgerkv/ledgerkv/secure"
)

// clusterName is the name of every cluster in this package, which is the default name.
const clusterName = "ledgerkv"

// certify creates a cluster's certificates in a directory: one for each member, whose spec it
// updates with the file names, and one for the clients.
func certify(dir string, seats []*memberSlot) (clients *secure.Identity, err error) {
	const validFor = 24 * time.Hour
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	authority, own, err := secure.NewAuthority(clusterName, validFor+time.Hour)
	if err != nil {
		return nil, err
	}
	save := func(name string, p secure.Pair) (*secure.Options, error) {
		o := &secure.Options{
			Cert: filepath.Join(dir, name+".crt"),
			Key:  filepath.Join(dir, name+".key"),
			CA:   filepath.Join(dir, "ca.crt"),
		}
		if err := os.WriteFile(o.Cert, p.Cert, 0o600); err != nil {
			return nil, err
		}
		return o, os.WriteFile(o.Key, p.Key, 0o600)
	}
	if _, err := save("ca", own); err != nil {
		return nil, err
	}
	for _, s := range seats {
		p, err := authority.Node(s.spec.ID, []string{"127.0.0.1"}, validFor)
		if err == nil {
			s.spec.TLS, err = save(s.spec.ID, p)
		}
		if err != nil {
			return nil, fmt.Errorf("ours: a certificate for %s: %w", s.spec.ID, err)
		}
	}
	p, err := authority.Client("callers", validFor)
	if err != nil {
		return nil, err
	}
	files, err := save("callers", p)
	if err != nil {
		return nil, err
	}
	return secure.Load(*files)
}
