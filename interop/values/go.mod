module github.com/ledgerkv/ledgerkv/interop/values

go 1.27.0

require (
	github.com/Masterminds/semver/v3 v3.5.0
	github.com/bits-and-blooms/bitset v1.30.3
	github.com/cockroachdb/apd/v3 v3.2.3
	github.com/golang-sql/civil v0.0.0-20220223132316-b832511892a9
	github.com/google/uuid v1.6.0
	github.com/ledgerkv/ledgerkv v0.0.0
	github.com/oklog/ulid/v2 v2.1.2
	github.com/rs/xid v1.6.0
	github.com/samber/mo v1.16.0
	github.com/segmentio/ksuid v1.0.4
	github.com/shopspring/decimal v1.6.0
	github.com/stretchr/testify v1.12.1
	github.com/vmihailenco/msgpack/v5 v5.4.1
	golang.org/x/text v0.45.0
	gopkg.in/guregu/null.v4 v4.0.0
)

require (
	github.com/vmihailenco/tagparser/v2 v2.0.0 // indirect
	go.yaml.in/yaml/v3 v3.0.6 // indirect
)

replace github.com/ledgerkv/ledgerkv => ../..
