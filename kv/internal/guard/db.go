package guard

import (
	"context"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// db adds the other methods of model.DB. It is used by value, so that txscope.AddressOf finds the store in it.
type db struct {
	whole model.DB
	store
}

var _ model.DB = db{}

func (d db) Stream(name string) *model.Stream { return model.NewStream(d, name) }

func (d db) Get(ctx context.Context, key []byte) (_ model.Item, err error) {
	defer d.catchRead(&err)
	return d.whole.Get(ctx, key)
}

func (d db) GetWith(ctx context.Context, key []byte, opts model.GetOptions) (_ model.GetResult, err error) {
	defer d.catchRead(&err)
	return d.whole.GetWith(ctx, key, opts)
}

func (d db) Put(ctx context.Context, key, value []byte) (_ model.Revision, err error) {
	defer d.catchWrite(&err)
	return d.whole.Put(ctx, key, value)
}

func (d db) Delete(ctx context.Context, key []byte) (_ model.DeleteResult, err error) {
	defer d.catchWrite(&err)
	return d.whole.Delete(ctx, key)
}

func (d db) DeleteRange(ctx context.Context, from, to []byte) (_ model.DeleteResult, err error) {
	defer d.catchWrite(&err)
	return d.whole.DeleteRange(ctx, from, to)
}

func (d db) DeletePrefix(ctx context.Context, prefix []byte) (_ model.DeleteResult, err error) {
	defer d.catchWrite(&err)
	return d.whole.DeletePrefix(ctx, prefix)
}

func (d db) CompareAndSwap(
	ctx context.Context, key []byte, expected model.Revision, value []byte,
) (_ model.SwapResult, err error) {
	defer d.catchWrite(&err)
	return d.whole.CompareAndSwap(ctx, key, expected, value)
}

func (d db) ReadStream(ctx context.Context, name string, opts model.StreamReadOptions) (_ model.StreamPage, err error) {
	defer d.catchRead(&err)
	return d.whole.ReadStream(ctx, name, opts)
}

func (d db) Streams(ctx context.Context, opts model.StreamListOptions) (_ model.StreamList, err error) {
	defer d.catchRead(&err)
	return d.whole.Streams(ctx, opts)
}

func (d db) ReportJobs(ctx context.Context, report model.JobReport) (err error) {
	defer d.catchRead(&err)
	return d.whole.ReportJobs(ctx, report)
}
