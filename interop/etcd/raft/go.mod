module github.com/ledgerkv/ledgerkv/interop/etcd/raft

go 1.27.0

require (
	github.com/ledgerkv/ledgerkv v0.0.0
	github.com/stretchr/testify v1.12.1
	go.etcd.io/raft/v3 v3.7.0
)

require (
	go.yaml.in/yaml/v3 v3.0.6 // indirect
	google.golang.org/protobuf v1.36.12 // indirect
)

replace github.com/ledgerkv/ledgerkv => ../../..
