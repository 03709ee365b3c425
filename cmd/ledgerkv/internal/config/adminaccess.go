package config

import (
	"fmt"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv/server"
)

// setAdminAccess parses a list such as profiles=off,metrics=identity. Omitted keys are unchanged.
func setAdminAccess(a *server.AdminAccess, list string) error {
	parts := map[string]*server.Access{
		"profiles": &a.Profiles, "metrics": &a.Metrics, "status": &a.Status, "data": &a.Data,
	}
	for _, item := range strings.Split(list, ",") {
		key, access, both := strings.Cut(item, "=")
		part := parts[key]
		if part == nil || !both {
			return fmt.Errorf("--admin-access: expected profiles=, metrics=, status= or data= "+
				"with open, identity or off, found %s", text.Found(item))
		}
		*part = server.Access(access)
	}
	return nil
}
