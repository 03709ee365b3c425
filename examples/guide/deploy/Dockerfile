# CGO_ENABLED=0 go build -o orders . && mkdir -p empty
# cp /etc/ssl/certs/ca-certificates.crt ca-certificates.crt    # on macOS, from /etc/ssl/cert.pem
# docker build --tag REGISTRY/orders:VERSION .
FROM scratch
# An archive in S3 needs CA certificates for HTTPS.
COPY ca-certificates.crt /etc/ssl/certs/
# A new volume of Docker gets the owner of the directory that it covers.
COPY --chown=65532:65532 empty /data
COPY --chown=65532:65532 empty /archive
COPY --chown=65532:65532 empty /tmp
COPY --chown=65532:65532 orders /orders
USER 65532:65532
ENTRYPOINT ["/orders"]
