package kv

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// Reload changes the settings listed below to their values in opts, without a restart. All other
// settings keep their values. Reload returns the names of changed settings that need a restart,
// such as "Node.ElectionTimeout". Reload can't compare functions, interfaces, loggers or TLS
// configurations. It names such a setting only if the setting changes to or from nil. If opts is
// invalid, nothing changes. Reload does not block, and may be called before or during [Host.Open].
//
//	opts := host.Options()
//	opts.Groups[0].KeepFor = 48 * time.Hour
//	restart, err := host.Reload(opts)
//
// Reload applies Node.ImageBytesPerSecond, Node.ScrubBytesPerSecond, Archive.Keep and the
// MemoryBudget of server.PortOptions. For each group, it applies KeepHistory, HistoryBytes and the
// retention and snapshot settings that node.Group.SetRetention changes. Archive.Keep is applied
// only if Archive.Storage equals (==) the storage that the host is using.
func (h *Host) Reload(opts HostOptions) (restart []string, err error) {
	h.reloading.Lock()
	defer h.reloading.Unlock()
	if h.life.Closing().Err() != nil {
		return nil, ErrClosed
	}
	if err := opts.Validate(); err != nil {
		return nil, err
	}
	if opts.generatesName() {
		opts.Node.ID = h.opts.Node.ID
	}
	opts.setDefaults()
	opts.Node.Client = cmp.Or(opts.Node.Client, h.Addr("client"))
	next := h.Options()
	secret := opts.reuseIdentity(&next)
	next.takeReloadable(&opts)
	if err := next.Validate(); err != nil {
		return nil, err
	}
	h.reloaded.Store(&next)
	running := next
	if len(text.ChangedFields(next.Node.Hooks, opts.Node.Hooks)) > 0 { // They don't come from Host.Options.
		running.Node.Hooks = h.userHooks
	}
	restart = slices.Concat(secret, text.ChangedFields(running, opts), changedSettings(next.Frontends, opts.Frontends))
	return restart, h.applyOptions(&next)
}

// changedSettings names the fields of Frontend.Settings that differ from those of the running frontends.
func changedSettings(running, wanted []Frontend) (names []string) {
	for i, f := range wanted {
		for _, r := range running {
			sameType := f.Settings != nil && reflect.TypeOf(f.Settings) == reflect.TypeOf(r.Settings)
			if !sameType || !slices.ContainsFunc(f.Endpoints, r.hasEndpoint) {
				continue
			}
			for _, name := range text.ChangedFields(r.Settings, f.Settings) {
				names = append(names, fmt.Sprintf("Frontends[%d].%s", i, name))
			}
		}
	}
	return names
}

// takeReloadable copies the settings that a running host can change. o must own its lists.
func (o *HostOptions) takeReloadable(from *HostOptions) {
	o.Node.ImageBytesPerSecond, o.Node.ScrubBytesPerSecond = from.Node.ImageBytesPerSecond, from.Node.ScrubBytesPerSecond
	if sameStorage(o.Archive.Storage, from.Archive.Storage) { // Never prune by the rule for another archive.
		o.Archive.Keep = from.Archive.Keep
	}
	for i := range o.Groups {
		g := &o.Groups[i]
		for _, f := range from.Groups {
			if f.ID == g.ID && f.Name == g.Name && f.Store == g.Store {
				g.KeepBytes, g.KeepFor = f.KeepBytes, f.KeepFor
				g.TrimHours, g.TrimAnyHourFrom, g.TrimAnyAgeFrom = f.TrimHours, f.TrimAnyHourFrom, f.TrimAnyAgeFrom
				g.ImageEveryBytes, g.ImageEveryEntries = f.ImageEveryBytes, f.ImageEveryEntries
				g.KeepHistory, g.HistoryBytes = f.KeepHistory, f.HistoryBytes
			}
		}
	}
	for i, running := range o.Frontends {
		for _, f := range from.Frontends {
			if slices.ContainsFunc(f.Endpoints, running.hasEndpoint) {
				o.Frontends[i].Reload = f.Reload
			}
		}
	}
}

// sameStorage reports whether a and b are known to be the same storage.
func sameStorage(a, b archive.Storage) bool {
	return a != nil && reflect.ValueOf(a).Comparable() && a == b
}

func (f Frontend) hasEndpoint(e Endpoint) bool {
	return slices.ContainsFunc(f.Endpoints, func(own Endpoint) bool { return own.Name == e.Name })
}

// applyOptions passes the reloadable settings to everything that is open. REQUIRES: reloading.
func (h *Host) applyOptions(opts *HostOptions) error {
	var errs []error
	if n := h.runningNode(); n != nil {
		errs = append(errs, n.SetRates(opts.Node.ImageBytesPerSecond, opts.Node.ScrubBytesPerSecond))
	}
	for _, g := range h.Groups() {
		errs = append(errs, g.applyOptions(opts))
	}
	for _, f := range opts.Frontends {
		if f.Reload != nil {
			f.Reload(h)
		}
	}
	return errors.Join(errs...)
}

// applyOptions does nothing for a group that was created at run time, whose settings are in the catalog.
func (g HostedGroup) applyOptions(host *HostOptions) error {
	i := slices.IndexFunc(host.Groups, func(o GroupOptions) bool { return o.ID == g.ID })
	if i < 0 || g.Group == nil {
		return nil
	}
	opts := &host.Groups[i]
	if g.Store != nil {
		g.Store.maintainer.Load().SetLimits(opts.KeepHistory, opts.HistoryBytes)
	}
	return g.Group.SetRetention(opts.GroupOptions)
}

// catchUpWithReload applies a Reload that ran while the node or the group was being opened.
func (h *Host) catchUpWithReload(g HostedGroup) error {
	h.reloading.Lock()
	defer h.reloading.Unlock()
	opts := h.reloaded.Load()
	if opts == nil {
		return nil
	}
	err := h.runningNode().SetRates(opts.Node.ImageBytesPerSecond, opts.Node.ScrubBytesPerSecond)
	return errors.Join(err, g.applyOptions(opts))
}
