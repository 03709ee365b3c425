# From the root of the repository:
#
#   docker build --file packaging/Dockerfile --tag ledgerkv:1.2.3 \
#       --build-arg VERSION=v1.2.3 --build-arg COMMIT="$(git rev-parse --short=12 HEAD)" .
FROM --platform=$BUILDPLATFORM golang:1.27 AS build
ARG TARGETOS TARGETARCH VERSION COMMIT
WORKDIR /src
COPY . .
# The tag timetzdata embeds the time zones, which the image lacks, so that trim_hours follows TZ.
RUN --mount=type=cache,target=/go/pkg/mod --mount=type=cache,target=/root/.cache/go-build \
    CGO_ENABLED=0 GOOS=$TARGETOS GOARCH=$TARGETARCH go build -tags timetzdata -trimpath -buildvcs=false \
    -ldflags "-s -w -X main.releaseVersion=$VERSION -X main.releaseCommit=$COMMIT" -o /ledgerkv ./cmd/ledgerkv
RUN mkdir /empty

FROM scratch
# The roots are for archives in S3.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build --chown=65532:65532 /empty /data
COPY --from=build --chown=65532:65532 /empty /tmp
COPY --from=build /ledgerkv /ledgerkv
COPY LICENSE /LICENSE
USER 65532:65532
EXPOSE 7411 7412 7413
ENTRYPOINT ["/ledgerkv"]
