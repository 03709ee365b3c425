package server

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// recoverFile lets anyone with write access to a node's directory become an administrator, when no
// other is left. The node executes the request in the file and removes it.
const recoverFile = "RECOVER"

// recovery is the content of recoverFile, as JSON.
type recovery struct {
	User string `json:"user"`
	// Token is the SHA-256 of a new token, in hex, so reading the file does not reveal the token.
	Token string `json:"token_sha256"`
}

// maxRecoverBytes limits the size of recoverFile.
const maxRecoverBytes = 4096

// ErrNoNode means that no running node uses the data directory that was passed to [Recover].
var ErrNoNode = errors.New("server: no node is running in the directory")

// Recover restores administrative access to a cluster. It asks the running node whose data
// directory is dir to give the named user the admin role and a new token. The caller generates the
// token and passes its hash; see [access.HashToken]. The user is created if necessary. Recover
// blocks until the node has made the change. If ctx is done first, Recover withdraws the request,
// but the node may already have started the change.
//
// Recover fails with ErrNoNode if no running node uses dir. It fails with another error if
// authentication is disabled, unless the node has Options.RequireAuth: then it enables authentication.
// Concurrent calls take turns. On Unix, the caller must run as root or as the system user that
// runs the node. The caller needs no rights in the cluster.
func Recover(ctx context.Context, dir, user string, token access.TokenHash) error {
	if _, _, err := new(access.State).Apply([]access.Change{
		access.SetUser(access.User{Name: user, Roles: []string{access.AdminRole}}),
	}); err != nil {
		return err
	}
	dir = fs.Resolve(nil, dir)
	lock, err := fs.ReadOnly.Lock(filepath.Join(dir, datadir.LockFile))
	switch {
	case err == nil:
		return errors.Join(ErrNoNode, lock.Close())
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%w: %w", ErrNoNode, err)
	case !errors.Is(err, fs.ErrLocked):
		return fmt.Errorf("server: can't check for a running node; "+
			"recovery must run as root or as the system user that runs the node: %w", err)
	}
	name := filepath.Join(dir, recoverFile)
	if _, err := readRecovery(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("server: %s exists, but is not a recovery request; move it elsewhere: %w", name, err)
	}
	request := recovery{User: user, Token: hex.EncodeToString(token[:])}
	text, err := json.Marshal(request)
	if err != nil {
		return err
	}
	if err := writeRecovery(ctx, dir, name, text); err != nil {
		return err
	}
	// The node's record of whether there are users lags behind the cluster. It updates the record
	// before it removes the request.
	err = awaitRemoval(ctx, name, request)
	if service.HadNoUsers(dir) {
		return errors.New("server: the cluster has no users, so authentication is disabled: there is nothing to recover")
	}
	return err
}

// awaitRemoval blocks until the node has removed the request. If ctx ends first, it withdraws it.
func awaitRemoval(ctx context.Context, name string, request recovery) error {
	ticker := time.NewTicker(directoryInterval / 10)
	defer ticker.Stop()
	for {
		if request.gone(name) {
			return nil
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			if request.gone(name) || errors.Is(fs.OS.Remove(name), fs.ErrNotExist) {
				return nil // the node removed it at the last moment
			}
			return context.Cause(ctx)
		}
	}
}

// gone reports whether the file no longer holds the request.
func (r *recovery) gone(name string) bool {
	now, err := readRecovery(name)
	return errors.Is(err, fs.ErrNotExist) || (err == nil && now != *r)
}

// publishRecovery gives a file the name of the request, once no other request has it.
func publishRecovery(ctx context.Context, from, name string) error {
	for {
		err := os.Link(from, name)
		if err == nil {
			_ = os.Remove(from) // The request stands even if its copy does.
			return nil
		}
		if _, missing := os.Lstat(name); missing != nil && !errors.Is(err, os.ErrExist) {
			return fs.OS.Rename(from, name) // The file system has no hard links.
		}
		if clock.Sleep(ctx, directoryInterval/10) != nil {
			return fmt.Errorf("server: another request is still waiting in %s: %w", name, context.Cause(ctx))
		}
	}
}

// writeRecovery writes recoverFile for the node, which may be another user's process.
func writeRecovery(ctx context.Context, dir, name string, text []byte) error {
	f, err := os.CreateTemp(dir, recoverFile+".*.tmp") // readable only by its owner
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	if err = errors.Join(err, f.Close()); err == nil {
		err = fs.SameOwner(f.Name(), filepath.Join(dir, datadir.LockFile)) // the node may not own the directory
	}
	if err == nil {
		err = publishRecovery(ctx, f.Name(), name)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return nil
}

// readRecovery reads recoverFile. Other kinds of files, which might never end, are refused.
func readRecovery(name string) (r recovery, err error) {
	info, err := os.Lstat(name)
	if err != nil {
		return r, err
	}
	if !info.Mode().IsRegular() || info.Size() > maxRecoverBytes {
		return r, fmt.Errorf("expected a file of at most %d bytes, found %v of %d",
			maxRecoverBytes, info.Mode(), info.Size())
	}
	f, err := fs.OpenFile(name, os.O_RDONLY)
	if err != nil {
		return r, err
	}
	defer f.Close()
	in := json.NewDecoder(io.LimitReader(f, maxRecoverBytes))
	in.DisallowUnknownFields()
	if err := in.Decode(&r); err != nil {
		return r, err
	}
	_, err = r.hash()
	return r, err
}

func (r *recovery) hash() (hash access.TokenHash, err error) {
	if n, err := hex.Decode(hash[:], []byte(r.Token[:min(len(r.Token), 2*len(hash))])); err != nil ||
		n != len(hash) || len(r.Token) != 2*n {
		return hash, fmt.Errorf("token_sha256: expected %d digits in hex, found %q", 2*len(hash), r.Token)
	}
	return hash, nil
}

// recoverWait limits an attempt to execute the request in recoverFile.
const recoverWait = 5 * time.Second

// recoverAdmin executes the request in recoverFile, if there is one. A file that can't be read is
// left in place, as it may not be ours.
func (s *Server) recoverAdmin() error {
	name := filepath.Join(s.opts.Dir, recoverFile)
	if s.opts.realDir() == "" {
		return nil
	}
	r, err := readRecovery(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("%s is not a valid recovery request, and is left in place: %w", name, err)
	}
	users := s.svc.Users()
	if users.Store == nil {
		return fmt.Errorf("%s requests an administrator, but the store is not open", name)
	}
	ctx, cancel := context.WithTimeout(s.ctx, recoverWait)
	defer cancel()
	state, err := users.Store.Access(ctx)
	if err != nil {
		return fmt.Errorf("%s requests an administrator, which needs a majority of the nodes; will retry: %w",
			name, err)
	}
	hash, _ := r.hash() // readRecovery has validated it
	if _, done := state.Token(hash); !done && (state.AuthEnabled() || s.opts.RequireAuth) {
		user := access.User{Name: r.User}
		if known := state.User(r.User); known != nil {
			user = known.User
		}
		if !slices.Contains(user.Roles, access.AdminRole) {
			user.Roles = append(slices.Clone(user.Roles), access.AdminRole)
		}
		changes := []access.Change{access.SetUser(user),
			access.SetToken(access.Token{Hash: hash, User: r.User, Created: time.Now()})}
		if !state.AuthEnabled() {
			// With RequireAuth, nobody can remove a lost member before there is an administrator.
			changes = append(changes, access.Force())
		}
		if state.HasUsers() && !state.AuthEnabled() {
			changes = append(changes, access.EnableAuth())
		}
		_, err = users.Store.ChangeAccess(ctx, state.Version, changes...)
		var invalid *model.InvalidError
		if errors.As(err, &invalid) && invalid.Err == nil {
			return fmt.Errorf("%s requests an invalid administrator, and is left in place: %w", name, err)
		}
		if err != nil {
			return fmt.Errorf("%s requests an administrator, but the change failed; will retry: %w", name, err)
		}
		s.opts.Logger.Warn("granted the admin role, as requested by a recovery file in the node's directory",
			"user", r.User, "token", hash.ID(), "file", name)
	}
	if err := s.svc.RecordUsers(); err != nil {
		return err
	}
	if granted := state.AuthEnabled() || s.opts.RequireAuth; granted == service.HadNoUsers(s.opts.Dir) {
		return nil // Recover would report the opposite. The record follows once the node has caught up.
	}
	if r.gone(name) {
		return nil // It was withdrawn, and another may be waiting.
	}
	return fs.OS.Remove(name)
}
