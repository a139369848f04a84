# From the repository root: docker build -f deploy/Dockerfile -t postrider .
FROM --platform=$BUILDPLATFORM golang:1.26 AS build
ARG TARGETOS TARGETARCH VERSION=dev REVISION
WORKDIR /src
COPY . .
RUN --mount=type=cache,target=/go/pkg/mod --mount=type=cache,target=/root/.cache/go-build \
    CGO_ENABLED=0 GOOS=$TARGETOS GOARCH=$TARGETARCH go build -trimpath -buildvcs=false -o /postrider \
    -ldflags "-s -w -X main.version=$VERSION -X main.revision=$REVISION" ./relay/cmd/postrider

# Provides CA certificates and time zones, and no shell.
FROM gcr.io/distroless/static-debian12:nonroot
COPY --from=build /postrider /usr/local/bin/postrider
COPY LICENSE /usr/share/doc/postrider/LICENSE
# Numeric, so that Kubernetes can verify runAsNonRoot.
USER 65532:65532
ENV POSTRIDER_HTTP_LISTEN=0.0.0.0:8080
EXPOSE 8080
ENTRYPOINT ["postrider"]
CMD ["run"]
