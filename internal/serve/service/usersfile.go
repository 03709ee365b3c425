package service

import (
	"errors"
	"path/filepath"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

// usersFile records the node's last knowledge of whether the cluster has users. The store can't
// tell while it is being opened, if it is damaged, or before it has replayed its log.
const usersFile = "USERS"

// usersRecord is the content of usersFile.
type usersRecord int32

const (
	usersUnknown usersRecord = iota // there is no such file yet
	usersNone
	usersExist
)

var usersTexts = [...]string{usersNone: "no\n", usersExist: "yes\n"}

// readUsersFile reads usersFile. A file that can't be read counts as a cluster with users.
func readUsersFile(dir string) usersRecord {
	if dir == "" {
		return usersUnknown
	}
	text, err := fs.ReadFile(fs.OS, filepath.Join(dir, usersFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return usersUnknown
	case err == nil && strings.TrimSpace(string(text)) == "no":
		return usersNone
	}
	return usersExist
}

// HadNoUsers reports whether the node in a directory has recorded that the cluster has no users.
func HadNoUsers(dir string) bool { return readUsersFile(dir) == usersNone }

// HadUsers reports whether callers must authenticate, according to the node's last knowledge.
func (s *Service) HadUsers() bool {
	if s.replaysBackup() {
		return true
	}
	k, _ := s.known()
	return k.HadUsers
}

// recordFirstUsers updates usersFile before a response can show that this node requires authentication, so that it
// still does after a crash.
func (s *Service) recordFirstUsers(k Known) {
	if k.showsUsers() && usersRecord(s.recorded.Load()) != usersExist && !s.hurried.Swap(true) {
		_ = s.RecordUsers() // The regular call reports a failure.
	}
}

func (k Known) showsUsers() bool { return k.exist || (k.State != nil && k.State.AuthEnabled()) }

// currentRecord returns what usersFile should say.
func (s *Service) currentRecord(old usersRecord) usersRecord {
	k, users := s.known()
	outside := s.opts.Users == "" || (k.State != nil && !users.isMember())
	switch {
	case k.showsUsers():
		return usersExist
	case outside && k.none, !outside && k.State != nil && k.CaughtUp && !k.pending:
		return usersNone
	}
	return old
}

// RecordUsers updates usersFile if it is outdated. Call it regularly.
func (s *Service) RecordUsers() error {
	s.recording.Lock()
	defer s.recording.Unlock()
	old := usersRecord(s.recorded.Load())
	now := s.currentRecord(old)
	if s.opts.Dir == "" || now == old {
		return nil
	}
	if s.opts.SharesDir {
		s.recorded.Store(int32(now))
		return nil
	}
	err := fs.WriteFileAtomic(fs.OS, s.opts.Dir, filepath.Join(s.opts.Dir, usersFile), []byte(usersTexts[now]))
	if err != nil {
		return err
	}
	s.recorded.Store(int32(now))
	s.hurried.Store(false)
	if view := s.authView(); old == usersUnknown && now == usersExist && view.Restored && !view.Joined {
		s.opts.Logger.Warn("the users, tokens and passwords are those of the backup; repeat any later revocations")
	}
	return nil
}
