/** Text with pairs such as key=value, which a narrow column breaks after the equals sign. */
export function LabelText({ text }: { text: string }) {
  return text.split(/(?<==)/).flatMap((part, i) => [part, <wbr key={i} />]);
}
