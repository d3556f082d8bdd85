import { remediation } from "../../api";
import { submittedAuthor } from "../../author";
import { AuthorField } from "../../components/auth";
import { FormDialog, formText } from "../../components/form-dialog";
import { TextField } from "../../components/text-field";
import { ChangeKind } from "../../gen/triflow/gateway/v1/gateway_pb";
import type { Remediation } from "../../gen/triflow/remediation/v1/remediation_pb";
import { notifyChange } from "../../live";
import { blockingGuards } from "../../model/plan";
import { parseServiceId } from "../../model/service";
import { GuardList } from "./checks";
import { Steps } from "./steps";

export interface Review {
  action: "approve" | "reject";
  /** The plan when the dialog opened. It is not refreshed, so only the hash that the user saw can be approved. */
  plan: Remediation;
}

/** Confirms the approval or rejection of a plan. An approval overrides the failed guards that it shows. */
export function ReviewDialog({ action, plan, onClose }: Review & { onClose: () => void }) {
  const approving = action === "approve";
  const overridden = approving ? blockingGuards(plan) : [];

  const submit = async (form: FormData) => {
    const approver = submittedAuthor(form);
    const reason = formText(form, "reason");
    const override = { overrideGuards: overridden.map((g) => g.name), overrideReason: reason };
    try {
      if (approving)
        await remediation.approveRemediation({ id: plan.id, planHash: plan.planHash, approver, ...override });
      else await remediation.rejectRemediation({ id: plan.id, approver, reason });
    } finally {
      notifyChange(ChangeKind.REMEDIATION, plan.id); // a failure usually means that the plan has changed
    }
  };

  return (
    <FormDialog
      title={approving ? "Approve this plan?" : "Reject this plan?"}
      label={approving ? "Approve and run" : "Reject"}
      onSubmit={submit}
      onClose={onClose}
    >
      <Scope plan={plan} />
      <Steps steps={plan.steps} />
      {overridden.length > 0 && (
        <>
          <GuardList guards={overridden} />
          <TextField label="Reason for overriding these guards" name="reason" required multiline />
        </>
      )}
      {!approving && <TextField label="Reason (optional)" name="reason" multiline />}
      <AuthorField />
    </FormDialog>
  );
}

/** Identifies the service of a plan, because staging and production often use the same names. */
function Scope({ plan }: { plan: Remediation }) {
  const { name, namespace, environment } = parseServiceId(plan.serviceId || plan.service);

  const fields = {
    Environment: environment,
    Namespace: namespace,
    Service: name,
    Tenant: plan.tenant === "default" ? "" : plan.tenant,
  };

  const known = Object.entries(fields).filter(([, value]) => value);

  return (
    <dl class="parameters plan-scope">
      {known.map(([label, value]) => (
        <div key={label}>
          <dt>{label}</dt>
          <dd class="strong">{value}</dd>
        </div>
      ))}
    </dl>
  );
}
