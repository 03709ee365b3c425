package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// errRefused ends a replica whose schema the store has refused as it should.
var errRefused = errors.New("the schema is refused")

// The rows of the table parcels in each schema. Every update adds 1 to Weight, and to Scans if the schema has it.
type (
	oldParcel struct {
		Zip    int
		State  string
		Weight int32
	}
	newParcel struct {
		Zip    int
		State  string
		Weight float64
		Scans  int
	}
	incompatibleParcel struct {
		Zip    string
		State  string
		Weight float64
	}
)

// states differ in case, so that the versions of the index state have different entries.
var states = []string{"Packed", "Sent", "Delivered"}

// parcels is the table in one of its schemas.
type parcels interface {
	prepare(context.Context) error
	update(context.Context, *http.Request) (any, error)
	verify(context.Context, *http.Request) (any, error)
}

func declareParcels(store *kv.Store, name string) (parcels, error) {
	switch name {
	case "old":
		s := newSchema(store, func(p *oldParcel) {
			p.Weight++
			p.Zip = 10_000 + int(p.Weight)%7
			p.State = states[int(p.Weight)%len(states)]
		})
		s.index("state", 1, func(p oldParcel) string { return p.State })
		return s, nil
	case "new":
		s := newSchema(store, func(p *newParcel) {
			p.Weight++
			p.Scans++
			p.Zip = 10_000 + int(p.Weight)%7
			p.State = states[int(p.Weight)%len(states)]
		})
		s.index("state", 2, func(p newParcel) string { return strings.ToLower(p.State) })
		s.index("zip", 1, func(p newParcel) string { return fmt.Sprint(p.Zip) })
		return s, nil
	case "incompatible":
		s := newSchema(store, func(p *incompatibleParcel) { p.Zip = "SW1A" })
		s.index("postcode", 1, func(p incompatibleParcel) string { return p.Zip })
		return s, nil
	}
	return nil, fmt.Errorf("ORDERS_SCHEMA: expected old, new or incompatible, found %q", name)
}

// schema implements parcels for rows of type V.
type schema[V any] struct {
	store   *kv.Store
	table   *table.Table[string, V]
	indexes []*table.Secondary[string, string, V]
	change  func(*V)
}

func newSchema[V any](store *kv.Store, change func(*V)) *schema[V] {
	return &schema[V]{store: store, table: table.New[string, V]("parcels"), change: change}
}

func (s *schema[V]) index(name string, version int, value func(V) string) {
	x := table.Index(s.table, name, value)
	if version > 1 {
		x = x.Version(version)
	}
	s.indexes = append(s.indexes, x)
}

// prepare returns errRefused if Prepare refuses the schema, and so does a put that ignores the refusal.
func (s *schema[V]) prepare(ctx context.Context) error {
	refusal := table.Prepare(ctx, s.store, s.table)
	if !errors.Is(refusal, table.ErrEncodingMismatch) {
		return refusal
	}
	var row V
	s.change(&row)
	if err := s.table.On(s.store).Put(ctx, "refused", row); !errors.Is(err, table.ErrEncodingMismatch) {
		return fmt.Errorf("a put has returned %v, although Prepare has failed: %w", err, refusal)
	}
	return fmt.Errorf("%w: %w", errRefused, refusal)
}

// update changes or creates a row, and then queries each index.
func (s *schema[V]) update(ctx context.Context, r *http.Request) (any, error) {
	err := kv.Update(ctx, s.store, func(tx *kv.Tx) error {
		row, err := s.table.Get(tx, r.PathValue("id"))
		if err != nil && !errors.Is(err, kv.ErrNotFound) {
			return err
		}
		s.change(&row)
		s.table.Put(tx, r.PathValue("id"), row)
		return nil
	})
	for _, x := range s.indexes {
		if err == nil {
			_, err = x.Query().First(ctx, s.store)
		}
	}
	return nil, err
}

// verify checks that each index matches the rows, and that its query finds them all.
func (s *schema[V]) verify(ctx context.Context, _ *http.Request) (any, error) {
	for _, x := range s.indexes {
		if err := x.Verify(ctx, s.store); err != nil {
			return nil, err
		}
		err := kv.Read(ctx, s.store, func(tx *kv.Tx) error {
			rows, err := s.table.Query().CountIn(tx)
			if err != nil {
				return err
			}
			found := 0
			for _, err := range x.Query().RowsIn(tx) {
				if err != nil {
					return err
				}
				found++
			}
			if found != rows {
				return fmt.Errorf("a query of an index has found %d of %d rows", found, rows)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// storedParcels returns the rows as they are stored, with the fields that this replica's schema lacks.
func (s service) storedParcels(ctx context.Context, _ *http.Request) (any, error) {
	const prefix = "parcels/row/"
	var rows map[string]map[string]any
	err := kv.Read(ctx, s.store, func(tx *kv.Tx) error {
		rows = map[string]map[string]any{}
		for item, err := range tx.Range(kv.RangeOptions{Prefix: []byte(prefix)}) {
			if err != nil {
				return err
			}
			var fields map[string]any
			if err := msgpack.Unmarshal(item.Value, &fields); err != nil {
				return err
			}
			rows[string(item.Key[len(prefix):])] = fields
		}
		return nil
	})
	return rows, err
}

// catalog returns the table's record of its fields and indexes.
func (s service) catalog(ctx context.Context, _ *http.Request) (any, error) {
	item, err := s.store.Get(ctx, []byte("parcels/catalog"))
	return string(item.Value), err
}
