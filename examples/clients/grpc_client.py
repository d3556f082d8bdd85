"""Calls Triflow over gRPC. docs/reference/api.md explains how to generate the client.

Usage: grpc_client.py incidents [PAGE_SIZE] | watch | approve PLAN_ID PLAN_HASH

TRIFLOW_SERVER is the URL of the gateway, and TRIFLOW_TOKEN_FILE is a file that contains the token.
"""

import os
import sys
import time
from pathlib import Path
from urllib.parse import urlsplit

import grpc
from google.rpc import error_details_pb2, status_pb2
from triflow.diagnosis.v1 import diagnosis_pb2, diagnosis_pb2_grpc
from triflow.gateway.v1 import gateway_pb2, gateway_pb2_grpc
from triflow.remediation.v1 import remediation_pb2, remediation_pb2_grpc

TIMEOUT_SECONDS = 30

server = urlsplit(os.environ.get("TRIFLOW_SERVER", "http://127.0.0.1:8080"))
token = Path(os.environ["TRIFLOW_TOKEN_FILE"]).read_text().strip()
metadata = [("authorization", f"Bearer {token}")]

if server.scheme == "https":
    channel = grpc.secure_channel(server.netloc, grpc.ssl_channel_credentials())
else:
    channel = grpc.insecure_channel(server.netloc)


def list_incidents(page_size: int) -> None:
    client = diagnosis_pb2_grpc.DiagnosisServiceStub(channel)
    request = diagnosis_pb2.ListIncidentsRequest(page_size=page_size, view=diagnosis_pb2.LIST_VIEW_BASIC)

    while True:
        page = client.ListIncidents(request, metadata=metadata, timeout=TIMEOUT_SECONDS)
        for incident in page.incidents:
            print(incident.id, incident.title)

        if not page.next_page_token:
            return
        request.page_token = page.next_page_token


def watch() -> None:
    """Prints the changes of incidents, and resumes the stream whenever it breaks."""
    client = gateway_pb2_grpc.LiveServiceStub(channel)
    request = gateway_pb2.WatchRequest(kinds=[gateway_pb2.CHANGE_KIND_INCIDENT])

    while True:
        try:
            for event in client.Watch(request, metadata=metadata):
                if event.kind == gateway_pb2.CHANGE_KIND_RESYNC:
                    print("resync", flush=True)  # a real client lists the incidents here
                elif event.kind == gateway_pb2.CHANGE_KIND_INCIDENT:
                    print("changed", event.id, flush=True)

                request.resume_token = event.resume_token
        except grpc.RpcError as error:
            if error.code() != grpc.StatusCode.UNAVAILABLE:
                raise

        time.sleep(1)


def approve(plan_id: str, plan_hash: str) -> None:
    client = remediation_pb2_grpc.RemediationServiceStub(channel)
    request = remediation_pb2.ApproveRemediationRequest(id=plan_id, plan_hash=plan_hash)

    response = client.ApproveRemediation(request, metadata=metadata, timeout=TIMEOUT_SECONDS)
    print("approved by", response.remediation.decided_by)


def reason(error: grpc.RpcError) -> str:
    """Returns the reason of the ErrorInfo, or the status code if the gateway was not reached."""
    trailers = dict(error.trailing_metadata() or ())
    status = status_pb2.Status.FromString(trailers.get("grpc-status-details-bin", b""))

    info = error_details_pb2.ErrorInfo()
    for detail in status.details:
        if detail.Unpack(info):
            return info.reason
    return error.code().name


try:
    match sys.argv[1:]:
        case ["incidents"]:
            list_incidents(50)
        case ["incidents", page_size]:
            list_incidents(int(page_size))
        case ["watch"]:
            watch()
        case ["approve", plan_id, plan_hash]:
            approve(plan_id, plan_hash)
        case _:
            sys.exit(__doc__)
except grpc.RpcError as error:
    sys.exit(f"{reason(error)}: {error.details()}")
