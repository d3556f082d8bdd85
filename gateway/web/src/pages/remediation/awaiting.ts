import { remediation } from "../../api";
import { ChangeKind } from "../../gen/triflow/gateway/v1/gateway_pb";
import { type Remediation, RemediationState } from "../../gen/triflow/remediation/v1/remediation_pb";
import { awaitsApproval } from "../../model/plan";
import { useQuery } from "../../query";

/** Returns the plans that await approval, or none while they are unknown. */
export function usePlansAwaitingApproval(): Remediation[] {
  const { data } = useQuery(
    "planned",
    (signal) => remediation.listRemediations({ state: RemediationState.PLANNED, pageSize: 200 }, { signal }),
    { refreshOn: ChangeKind.REMEDIATION },
  );

  return data?.remediations.filter(awaitsApproval) ?? [];
}
