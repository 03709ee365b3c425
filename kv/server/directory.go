package server

import (
	"errors"
	"path/filepath"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/fs"
)

// directoryInterval is how often the node's directory is looked at.
const directoryInterval = time.Second

// watchDirectory looks for what Options.Dir has for the server, and keeps its notes there.
func (s *Server) watchDirectory() {
	ticker := time.NewTicker(directoryInterval)
	defer ticker.Stop()
	said := map[string]string{} // what was logged last, as it is the same each time
	for {
		select {
		case <-s.ctx.Done():
			return
		case <-ticker.C:
		}
		for message, do := range map[string]func() error{
			"could not note whether the cluster has users; it is tried again": s.rememberUsers,
			"there is a request in the node's directory":                      s.recoverAdmin,
		} {
			text := ""
			if err := do(); err != nil {
				text = err.Error()
			}
			if text != "" && text != said[message] && s.ctx.Err() == nil {
				s.opts.Logger.Warn(message, "err", text)
			}
			said[message] = text
		}
	}
}

// usersFile says whether the cluster had users when the node last knew. The store itself does not
// say while it is being opened, nor if it is damaged, nor before it has applied its log again.
const usersFile = "USERS"

// lastUsers is what usersFile says.
type lastUsers int32

const (
	usersUnknown lastUsers = iota // there is no such file yet
	usersNone
	usersThere
)

var usersTexts = [...]string{usersNone: "no\n", usersThere: "yes\n"}

// recallUsers reads usersFile. What can't be read counts as a cluster with users.
func recallUsers(dir string) lastUsers {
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
	return usersThere
}

// rememberUsers writes usersFile if the store says something else by now.
func (s *Server) rememberUsers() error {
	state, now := s.accessState(), usersNone
	if state != nil && state.Closed() {
		now = usersThere
	}
	if s.opts.Dir == "" || state == nil || now == usersNone && !s.monitor.CaughtUp(s.users.Load().Name) || lastUsers(s.lastUsers.Load()) == now {
		return nil
	}
	if err := fs.WriteFileAtomic(fs.OS, s.opts.Dir, filepath.Join(s.opts.Dir, usersFile), []byte(usersTexts[now])); err != nil {
		return err
	}
	s.lastUsers.Store(int32(now))
	return nil
}
