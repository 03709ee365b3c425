package restorer

import (
	"bytes"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// userChanges returns the changes that give old the users, roles, tokens and user quotas of latest. The quotas of
// prefixes stay, like the keys that they limit. The changes may need several entries, so their order keeps each state
// on the way valid, and never disables authentication. REQUIRES: latest has users and authentication if old has.
func userChanges(old, latest *access.State) []access.Change {
	set := map[access.Kind][]access.Change{}
	remove := map[access.Kind][]access.Change{}
	before, after := recordsByName(old), recordsByName(latest)
	for _, c := range latest.Records() {
		if !bytes.Equal(before[recordName{c.Kind, c.Name}], c.Record) {
			set[c.Kind] = append(set[c.Kind], c)
		}
	}
	for _, c := range old.Records() {
		if after[recordName{c.Kind, c.Name}] == nil {
			remove[c.Kind] = append(remove[c.Kind], access.Change{Kind: c.Kind, Name: c.Name})
		}
	}
	var anchor []access.Change
	if len(set[kvop.AccessUser])+len(remove[kvop.AccessUser]) > 0 || old.AuthEnabled() != latest.AuthEnabled() {
		var user access.User
		user, anchor = anchorOf(latest)
		set[kvop.AccessUser] = append(set[kvop.AccessUser], access.SetUser(user))
	}
	return slices.Concat(
		remove[kvop.AccessToken], remove[kvop.AccessUserQuota], anchor, remove[kvop.AccessUser],
		set[kvop.AccessRole], set[kvop.AccessUser], remove[kvop.AccessRole],
		set[kvop.AccessToken], set[kvop.AccessUserQuota],
	)
}

type recordName struct {
	kind access.Kind
	name string
}

func recordsByName(s *access.State) map[recordName][]byte {
	records := map[recordName][]byte{}
	for _, c := range s.Records() {
		records[recordName{c.Kind, c.Name}] = c.Record
	}
	return records
}

// anchorOf returns a user who keeps a state valid while the others are replaced. The changes set that user without
// the roles that may not exist yet, and make authentication as it is in s. REQUIRES: s has users.
func anchorOf(s *access.State) (access.User, []access.Change) {
	users := s.Users()
	if !s.AuthEnabled() {
		return users[0], []access.Change{access.SetUser(access.User{Name: users[0].Name}), access.DisableAuth()}
	}
	admin := users[slices.IndexFunc(users, func(u access.User) bool { return slices.Contains(u.Roles, access.AdminRole) })]
	bare := access.User{Name: admin.Name, Roles: []string{access.AdminRole}}
	return admin, []access.Change{access.SetUser(bare), access.EnableAuth()}
}

// accessCommands packs changes into commands of at most maxBody bytes. It applies each to state as the
// replicas will, because they would pass over one that is refused, and keep the old users.
func accessCommands(state *access.State, changes []access.Change, maxBody int) (commands [][]byte, err error) {
	for len(changes) > 0 {
		n := min(len(changes), kvlimit.MaxAccessChanges)
		command := kvmachine.AppendAccess(nil, 0, changes[:n]...)
		for len(command) > maxBody && n > 1 {
			n = (n + 1) / 2
			command = kvmachine.AppendAccess(nil, 0, changes[:n]...)
		}
		if state, _, err = state.Apply(changes[:n]); err != nil {
			return nil, err
		}
		commands = append(commands, command)
		changes = changes[n:]
	}
	return commands, nil
}
