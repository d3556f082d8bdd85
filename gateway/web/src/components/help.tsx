import { modifierName } from "../keys";
import { places } from "../navigation";
import { Dialog } from "./dialog";

const groups: [string, [string[], string][]][] = [
  ["Go to", places.map((place) => [["g", place.key], place.label])],
  [
    "Global",
    [
      [[modifierName, "K"], "Go to a service, incident, trace or page"],
      [["j"], "Next row"],
      [["k"], "Previous row"],
      [["Enter"], "Open"],
      [["/"], "Search"],
      [["t"], "Time range"],
      [["Esc"], "Back to the list"],
      [["d"], "Toggle theme"],
      [["?"], "Show shortcuts"],
    ],
  ],
  [
    "Time charts",
    [
      [["Drag"], "Show what is different"],
      [["Shift+Drag"], "Zoom in"],
    ],
  ],
  [
    "Trace timeline",
    [
      [["↓", "↑"], "Next or previous span"],
      [["→", "←"], "Expand or collapse"],
      [["[", "]"], "Collapse or expand all"],
      [["c"], "Highlight critical path"],
      [["n", "N"], "Next or previous critical path span"],
      [["e", "E"], "Next or previous error"],
      [["w", "s"], "Zoom in or out"],
      [["a", "f"], "Pan left or right"],
      [["0"], "Reset zoom"],
    ],
  ],
  [
    "Flame graph",
    [
      [["↓", "↑"], "Longest child or parent"],
      [["→", "←"], "Next or previous frame"],
      [["Enter"], "Zoom to frame"],
      [["0", "Esc"], "Reset zoom"],
    ],
  ],
  [
    "Remediation plan",
    [
      [["a"], "Approve"],
      [["x"], "Reject"],
    ],
  ],
];

export function Help({ onClose }: { onClose: () => void }) {
  return (
    <Dialog title="Keyboard shortcuts" onClose={onClose} wide>
      <div class="help">
        {groups.map(([title, keys]) => (
          <section key={title}>
            <h3>{title}</h3>
            <dl>
              {keys.map(([names, description]) => (
                <div key={description}>
                  <dt>
                    {names.map((n) => (
                      <kbd key={n}>{n}</kbd>
                    ))}
                  </dt>
                  <dd>{description}</dd>
                </div>
              ))}
            </dl>
          </section>
        ))}
      </div>
    </Dialog>
  );
}
