package coord

import (
	"context"
	"fmt"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Stream returns the named stream. Appends through the returned Stream use [Session.Txn], so they
// happen exactly once.
func (s *Session) Stream(name string) *model.Stream { return model.NewStream(s, name) }

// ReadStream returns a page of a stream's messages; see [model.DB]. It fails with
// model.ErrUnsupported if the store passed to [NewSession] does not implement model.DB.
func (s *Session) ReadStream(ctx context.Context, name string, opts model.StreamReadOptions) (model.StreamPage, error) {
	db, err := s.db()
	if err != nil {
		return model.StreamPage{}, err
	}
	return db.ReadStream(ctx, name, opts)
}

// Streams returns a page of the store's streams; see [model.DB]. It fails with model.ErrUnsupported
// if the store passed to [NewSession] does not implement model.DB.
func (s *Session) Streams(ctx context.Context, opts model.StreamListOptions) (model.StreamList, error) {
	db, err := s.db()
	if err != nil {
		return model.StreamList{}, err
	}
	return db.Streams(ctx, opts)
}

func (s *Session) db() (model.DB, error) {
	if db, ok := s.Store.(model.DB); ok {
		return db, nil
	}
	return nil, &model.InvalidError{Field: "store", Err: model.ErrUnsupported,
		Problem: fmt.Sprintf("expected a model.DB to read streams from, found %T", s.Store)}
}
