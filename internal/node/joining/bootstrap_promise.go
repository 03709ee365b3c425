package joining

import (
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/codec"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A seed that has agreed to one set of founders may see another set a moment later. If both sets formed a cluster,
// each could have a majority without that seed. So the first founder needs a durable promise from all others, and
// only that founder can release them.

// promise is the content of the promise file (docs/internals/format/directory.md, "Promise file").
type promise struct {
	// Own is the directory that has promised.
	Own string `json:"own"`
	// The other fields describe the first founder and its attempt.
	Name      raft.NodeID `json:"name"`
	Directory string      `json:"directory"`
	Address   string      `json:"address"`
	Proposal  string      `json:"proposal"`
}

func promiseFile(dir string) string { return path.Join(dir, datadir.PromiseFile) }

// loadPromise reads the promise of an earlier process.
func (j *joiner) loadPromise() error {
	n := j.node
	if n.identity.IsBound() {
		return nil
	}
	raw, err := fs.ReadFile(n.Opts.FS, promiseFile(n.Opts.Dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var p promise
	if err == nil {
		err = codec.DecodeJSON(raw, maxJoinBytes, &p)
	}
	if err == nil { // The process may have been killed before the file was durable.
		err = n.Opts.FS.SyncDir(n.Opts.Dir)
	}
	if err != nil {
		return fmt.Errorf("node: reading %s: %w; if the error persists, empty the directory, which has no data yet",
			promiseFile(n.Opts.Dir), err)
	}
	if p.Own == n.Directory().String() {
		j.bootstrap.promise = &p
	}
	return nil
}

// promiseTo promises this node to the first founder's proposal, if there is one. It returns an error while
// another founder has the promise.
func (j *joiner) promiseTo(first probed) error {
	n := j.node
	if p := j.bootstrap.promise; p != nil && p.Directory != first.Seed.Directory.String() {
		return fmt.Errorf("%s at %s may have formed a cluster with this node; start it again; if it is lost, "+
			"empty the directories of all seeds", p.Name, p.Address)
	}
	if j.bootstrap.promise != nil || first.Seed.Proposal == "" || first.Seed.Directory == n.Directory() {
		return nil
	}
	p := &promise{
		Own: n.Directory().String(), Name: first.Seed.Name, Directory: first.Seed.Directory.String(),
		Address: first.address, Proposal: first.Seed.Proposal,
	}
	if err := fs.WriteFileAtomic(n.Opts.FS, n.Opts.Dir, promiseFile(n.Opts.Dir), codec.MustJSON(p)); err != nil {
		return fmt.Errorf("writing %s: %w", promiseFile(n.Opts.Dir), err)
	}
	j.bootstrap.promise = p
	return nil
}

// reviewPromise ends the promise if its founder is still empty and has given up the attempt, or has lost its disk.
func (j *joiner) reviewPromise(answers []probed) {
	p := j.bootstrap.promise
	if p != nil && slices.ContainsFunc(answers, func(a probed) bool {
		return a.Seed != nil && a.Seed.Name == p.Name && a.Seed.Proposal != p.Proposal
	}) {
		j.dropPromise()
	}
	isFounder := func(a probed) bool { return a.Node == p.Name }
	j.node.witness.founderLost.Store(p != nil && !slices.ContainsFunc(answers, isFounder))
}

// dropPromise forgets the promise. If the file remains, the next process only waits for the same release.
func (j *joiner) dropPromise() {
	if j.bootstrap.promise != nil {
		j.bootstrap.promise = nil
		_ = j.node.Opts.FS.RemoveAll(promiseFile(j.node.Opts.Dir))
	}
}

// collectPromises makes a proposal if the founders need one, and returns an error until all have promised.
func (j *joiner) collectPromises(founders []probed) error {
	n := j.node
	f := &j.bootstrap
	if f.offer.View == "" {
		return nil
	}
	if f.offer.Proposal == "" {
		f.attempts++
		// The time is included because Boot repeats if Options.Seed is fixed.
		f.offer.Proposal = fmt.Sprintf("%x.%x.%d", n.Boot, n.Opts.Clock.Wall(), f.attempts)
	}
	for _, p := range founders {
		if p.Seed.Directory != n.Directory() && p.Seed.Promised != f.offer.Proposal {
			return fmt.Errorf("all seeds are empty, and the node at %s has yet to agree to form the cluster", p.address)
		}
	}
	return nil
}
