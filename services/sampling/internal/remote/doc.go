// Package remote serves sampling strategies to SDKs using Jaeger's remote sampling protocol.
package remote
