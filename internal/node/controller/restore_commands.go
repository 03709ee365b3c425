package controller

import (
	"bytes"
	"compress/flate"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/codec"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/node/model"
)

// This file lets a restored group begin with any number of commands, which follow those of its BeginFunc. All its first
// replicas must write the same ones, so they get them from the catalog (docs/internals/adr/0023).

// commandBytes is the room for such commands in an entry of the catalog. The rest is for the group's description.
const commandBytes = 56 << 10

// FitEntry reports whether further commands fit into the entry that starts a group. Release 0.12 reads only those.
func (*GroupLoader) FitEntry(further [][]byte) bool {
	size := 0
	for _, command := range further {
		size += len(command) + 3 // with its length
	}
	return size <= commandBytes
}

// planCommands adds further commands to begin if they fit. Otherwise it returns the parts to upload.
func (l *GroupLoader) planCommands(
	begin model.BeginFunc, further [][]byte,
) (_ model.BeginFunc, parts [][]byte, _ error) {
	if len(further) == 0 {
		return begin, nil, nil
	}
	if l.FitEntry(further) {
		return func(g model.HeldGroup, now, written time.Time) (model.FirstCommand, error) {
			first, err := begin(g, now, written)
			first.Before = slices.Concat(first.Before, [][]byte{first.Body}, further[:len(further)-1])
			first.Body = further[len(further)-1]
			return first, err
		}, nil, nil
	}
	packed := packCommands(further)
	if limit := catalog.MaxParts * commandBytes; len(packed) > limit {
		return nil, nil, fmt.Errorf("expected first commands of at most %d bytes once compressed, found %d",
			limit, len(packed))
	}
	c := l.node.Catalog
	if err := c.checkProtocols(c.State(), config.UploadProtocol); err != nil {
		return nil, nil, fmt.Errorf("the ID counters of %d tables are too many for release 0.12: %w", len(further), err)
	}
	return begin, slices.Collect(slices.Chunk(packed, commandBytes)), nil
}

// upload sends parts to the catalog, and returns the ID by which a command takes them. That is 0 without parts.
// An upload alone changes no group, so no error is uncertain.
func (l *GroupLoader) upload(ctx context.Context, parts [][]byte) (id uint64, _ error) {
	if len(parts) == 0 {
		return 0, nil
	}
	id = rand.Uint64() | 1
	c := l.node.Catalog
	for i, data := range parts {
		part := &catalog.Part{Upload: id, Number: uint32(i), Count: uint32(len(parts)), Data: string(data)}
		err := c.writeCatalog(ctx, func(s *catalog.State) (catalog.Command, error) {
			return catalog.Command{Part: part}, c.checkProtocols(s, config.UploadProtocol)
		})
		if err != nil {
			return 0, fmt.Errorf("%w: nothing was restored: %v", ErrNoCatalog, err)
		}
	}
	return id, nil
}

// packCommands compresses commands, because the catalog keeps them as long as their group.
func packCommands(commands [][]byte) []byte {
	list := make([]string, len(commands))
	for i, command := range commands {
		list[i] = string(command)
	}
	var packed bytes.Buffer
	w, _ := flate.NewWriter(&packed, flate.DefaultCompression) // The level is valid, and a buffer never fails.
	_, _ = w.Write(codec.Encode(func(c *codec.Coder) { codec.List(c, &list, codec.String) }))
	_ = w.Close()
	return packed.Bytes()
}

// firstCommands returns all commands with which a restored group begins.
func firstCommands(source *catalog.Source) (commands [][]byte, _ error) {
	var further []string
	if len(source.Packed) > 0 {
		list, err := io.ReadAll(flate.NewReader(strings.NewReader(strings.Join(source.Packed, ""))))
		if err == nil {
			err = codec.Decode(list, func(c *codec.Coder) { codec.List(c, &further, codec.String) })
		}
		if err != nil {
			return nil, fmt.Errorf("reading the group's first commands: %w", err)
		}
	}
	for _, command := range slices.Concat(source.Before, []string{source.Command}, further) {
		if command != "" {
			commands = append(commands, []byte(command))
		}
	}
	return commands, nil
}
