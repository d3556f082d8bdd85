import type { Incident } from "../../gen/triflow/diagnosis/v1/diagnosis_pb";
import { candidateLetter } from "../../model/view";
import type { Actions } from "./actions";

/** Asks whether the cause is right, until a user has answered. */
export function CauseQuestion({ incident, actions }: { incident: Incident; actions: Actions }) {
  const { confirm, correct } = actions;
  if (incident.feedback || !correct) return null;

  if (confirm.length === 0) return <Question text="Do you know it?" answers={[["Name the cause", correct]]} />;

  if (confirm.length === 1) {
    return (
      <Question
        text="Is this right?"
        answers={[
          ["Yes", confirm[0]!],
          ["No", correct],
        ]}
      />
    );
  }

  const letters = confirm.map((open, i): Answer => [candidateLetter(i), open]);
  return <Question text="Which was it?" answers={[...letters, ["Neither", correct]]} />;
}

type Answer = [label: string, open: () => void];

function Question({ text, answers }: { text: string; answers: Answer[] }) {
  return (
    <div class="answer-question wide-only">
      {text}
      {answers.map(([label, open]) => (
        <button key={label} type="button" class="text-action" onClick={open}>
          {label}
        </button>
      ))}
    </div>
  );
}
