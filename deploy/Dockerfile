# The image contains only the static binary, which includes CA roots, and runs under a numeric user
# ID. Run `make release` first and set BINARY to a file in dist/.
FROM scratch
ARG BINARY
COPY ${BINARY} /triflow
# A new volume inherits the owner of this directory.
COPY --chown=65532:65532 deploy/data /data
USER 65532:65532
# Listen on all interfaces; the container runtime controls which ports are published.
ENV TRIFLOW_INGESTION_GRPC=0.0.0.0:4317 TRIFLOW_INGESTION_HTTP=0.0.0.0:4318 TRIFLOW_GATEWAY_LISTEN=0.0.0.0:8080
# OTLP/gRPC, OTLP/HTTP and the gateway (REST and web UI).
EXPOSE 4317 4318 8080
VOLUME /data
ENTRYPOINT ["/triflow"]
CMD ["all", "--data", "/data"]
