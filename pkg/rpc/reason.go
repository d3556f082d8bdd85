package rpc

import (
	"google.golang.org/genproto/googleapis/rpc/code"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Domain is the domain of every google.rpc.ErrorInfo.
const Domain = "triflow"

// Reason tells a client why a call failed, more precisely than the status code. Reasons are part of
// the public API, and docs/reference/api.md lists them.
type Reason string

// Reasons of authentication and authorization.
const (
	ReasonTokenMissing          Reason = "TOKEN_MISSING"
	ReasonTokenInvalid          Reason = "TOKEN_INVALID"
	ReasonTokenExpired          Reason = "TOKEN_EXPIRED"
	ReasonRoleRequired          Reason = "ROLE_REQUIRED"
	ReasonTenantMismatch        Reason = "TENANT_MISMATCH"
	ReasonClusterAccessRequired Reason = "CLUSTER_ACCESS_REQUIRED"
)

// Reasons of changes to documents and incidents.
const (
	ReasonEtagMismatch     Reason = "ETAG_MISMATCH"
	ReasonIncidentResolved Reason = "INCIDENT_RESOLVED"
)

// ReasonTraceDropped means that sampling dropped a requested trace. The metadata "decision" explains why.
const ReasonTraceDropped Reason = "TRACE_DROPPED"

// Reasons of approvals and rejections.
const (
	ReasonPlanHashMismatch       Reason = "PLAN_HASH_MISMATCH"
	ReasonPlanRecommendationOnly Reason = "PLAN_RECOMMENDATION_ONLY"
	ReasonPlanGuardFailed        Reason = "PLAN_GUARD_FAILED"
	ReasonPlanStarted            Reason = "PLAN_STARTED"
	ReasonPlanRejected           Reason = "PLAN_REJECTED"
	ReasonPlanRefused            Reason = "PLAN_REFUSED"
	ReasonPlanExpired            Reason = "PLAN_EXPIRED"
	ReasonPlanVoid               Reason = "PLAN_VOID"
)

// Error returns an error with the given code and a google.rpc.ErrorInfo detail.
func Error(c codes.Code, reason Reason, message string) error {
	return ErrorWithMetadata(c, reason, message, nil)
}

// ErrorWithMetadata is like Error, and sets the metadata of the detail.
func ErrorWithMetadata(c codes.Code, reason Reason, message string, metadata map[string]string) error {
	return withDetail(status.New(c, message), &errdetails.ErrorInfo{Domain: Domain, Reason: string(reason), Metadata: metadata})
}

// ReasonOf returns the reason of the google.rpc.ErrorInfo of err, or "" if it has none.
func ReasonOf(err error) Reason {
	for _, detail := range status.Convert(err).Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok {
			return Reason(info.GetReason())
		}
	}
	return ""
}

// PublicStatus returns the status of err, which must not be nil, with a google.rpc.ErrorInfo. If err
// has none, the reason is the name of its code, such as NOT_FOUND.
func PublicStatus(err error) *status.Status {
	s := status.Convert(err)
	if ReasonOf(err) != "" {
		return s
	}
	return status.Convert(withDetail(s, &errdetails.ErrorInfo{Domain: Domain, Reason: code.Code(s.Code()).String()}))
}
