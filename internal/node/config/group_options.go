package config

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// GroupOptions configure a replica.
type GroupOptions struct {
	GroupSettings
	// SetDefaults sets these if KeepImages, KeepBytes and ImageEveryBytes were 0.
	DefaultKeepSnapshots, DefaultKeepBytes, DefaultSnapshotEveryBytes bool
}

// GroupSettings are the options that users set. The public node.GroupOptions documents them, and converts to them.
type GroupSettings struct {
	ID                              raft.GroupID
	Name                            string
	Factory                         statemachine.Factory
	SegmentSize                     uint64
	ImageEveryBytes                 uint64
	ImageEveryEntries               uint64
	KeepImages                      int
	KeepBytes                       uint64
	KeepFor                         time.Duration
	TrimHours                       [24]bool
	TrimAnyHourFrom, TrimAnyAgeFrom float64
	QueueBytes                      int
	TailBytes                       int
	AppendBytes                     uint64
	InflightBytes                   uint64
	UnappliedBytes                  uint64
	UnsyncedBytes                   uint64
	Lease                           time.Duration
}

// DefaultSnapshotInterval is the default of ImageEveryBytes, and defaultKeptLog that of KeepBytes in a group with a
// state machine.
const DefaultSnapshotInterval, defaultKeptLog = 256 << 20, 64 << 20

// MaxInflightBytes limits the data that a leader has in flight to one peer, and MaxAppendBytes the
// entries in one append.
const (
	MaxInflightBytes = 16 << 20
	MaxAppendBytes   = 1 << 20
)

// SetDefaults replaces zero values with the defaults.
func (o *GroupOptions) SetDefaults() {
	if o.SegmentSize == 0 {
		o.SegmentSize = 64 << 20
		if o.Factory != nil {
			o.SegmentSize = 16 << 20
		}
	}
	if o.ImageEveryBytes == 0 {
		o.ImageEveryBytes = DefaultSnapshotInterval
		o.DefaultSnapshotEveryBytes = true
	}
	o.ImageEveryEntries = cmp.Or(o.ImageEveryEntries, math.MaxUint64)
	if o.KeepImages == 0 {
		o.KeepImages = 2
		o.DefaultKeepSnapshots = true
	}
	if o.KeepBytes == 0 && o.Factory != nil {
		o.KeepBytes = defaultKeptLog
		o.DefaultKeepBytes = true
	}
	o.AppendBytes = cmp.Or(o.AppendBytes, MaxAppendBytes)
	o.InflightBytes = cmp.Or(o.InflightBytes, MaxInflightBytes)
	o.QueueBytes = cmp.Or(o.QueueBytes, 16<<20)
	o.UnappliedBytes = cmp.Or(o.UnappliedBytes, 64<<20)
	o.UnsyncedBytes = cmp.Or(o.UnsyncedBytes, 64<<20)
}

// Validate checks the options. It returns the problems that it finds as one error, or nil if it
// finds none.
func (o GroupOptions) Validate() error {
	var faults []error
	fault := func(format string, args ...any) { faults = append(faults, fmt.Errorf("node: "+format, args...)) }
	o.SetDefaults()
	if o.ID == 0 {
		fault("GroupOptions.ID is 0, expected at least 1")
	}
	if o.ID == catalog.GroupID {
		fault("GroupOptions.ID is %d, which is reserved for the cluster's catalog", uint64(o.ID))
	}
	if o.Name == "" || len(o.Name) > datadir.MaxNameBytes {
		fault("GroupOptions.Name has %d bytes, expected 1 to %d", len(o.Name), datadir.MaxNameBytes)
	}
	if s := o.SegmentSize; s < 1<<16 || s > 1<<40 || s&(s-1) != 0 {
		fault("GroupOptions.SegmentSize is %d, expected a power of two from 64 KiB to 1 TiB", s)
	}
	if s := o.TrimAnyHourFrom; !(s >= 0 && s <= 1) {
		fault("GroupOptions.TrimAnyHourFrom is %g, expected a share from 0 to 1", s)
	}
	if s := o.TrimAnyAgeFrom; !(s >= 0 && s <= 1) {
		fault("GroupOptions.TrimAnyAgeFrom is %g, expected a share from 0 to 1", s)
	}
	if o.Factory != nil && (o.TrimHours != [24]bool{} || o.WatchesDisk()) {
		fault("GroupOptions.TrimHours, TrimAnyHourFrom and TrimAnyAgeFrom are for groups without a machine: " +
			"in other groups, snapshots decide how much log is kept")
	}
	if o.Lease < 0 {
		fault("GroupOptions.Lease is %s, expected 0 or more", o.Lease)
	}
	if o.AppendBytes > MaxAppendBytes {
		fault("GroupOptions.AppendBytes is %d, expected at most %d", o.AppendBytes, uint64(MaxAppendBytes))
	}
	if o.InflightBytes > MaxInflightBytes {
		fault("GroupOptions.InflightBytes is %d, expected at most %d", o.InflightBytes, uint64(MaxInflightBytes))
	}
	if o.TailBytes < 0 {
		fault("GroupOptions.TailBytes is %d, expected 0 or more", o.TailBytes)
	}
	if o.KeepImages < 1 {
		fault("GroupOptions.KeepImages is %d, expected at least 1", o.KeepImages)
	}
	return errors.Join(faults...)
}
