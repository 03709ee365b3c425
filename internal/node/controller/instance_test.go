package controller_test

import (
	"io"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/controller"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
)

func init() {
	controller.OpenInstance = func(opts config.Options) (*controller.GroupLoader, io.Closer, error) {
		n, err := instance.Open(opts)
		if err != nil {
			return nil, nil, err
		}
		return n.Loader, n, nil
	}
}
