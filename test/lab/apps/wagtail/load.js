import http from "k6/http";
import { eventually, mix, pick, request } from "/srv/lab/load.js";
export { options } from "/srv/lab/load.js";

const NUMBERS = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9];
const KEPT_REPORTS = 10;
const headers = { Authorization: "Bearer editor" };
const get = (path, params) => request("GET", `http://www${path}`, params);

function expectText(path, text) {
  if (!get(path).body.includes(text)) throw new Error(`the response lacks ${text}`);
}

// The URLs of images are signed, so they must come from the pages.
export const setup = () => NUMBERS.map((n) => get(`/exhibition-${n}/`).html("#photo").attr("href"));

function download() {
  const n = pick(NUMBERS);
  expectText(`/documents/${n + 1}/guide-${n}.txt`, "A guide.");
}

// upload adds a report and deletes an old report, whose file the worker removes.
function upload() {
  const title = `report${Math.floor(Math.random() * 1e9)}`;
  const body = { title, file: http.file("A report.\n".repeat(2000), `${title}.txt`) };
  const id = request("POST", "http://www/api/v3/documents/", { body, headers }).json("id");

  // The first documents are guides, and failed uploads leave gaps in the IDs.
  const [old] = get(`/api/v3/documents/?id=${id - KEPT_REPORTS}`).json("items");
  if (!old?.title.startsWith("report")) return;

  request("DELETE", `http://www/api/v3/documents/${old.id}/`, { headers });
  eventually("the removal of the file", () => http.head(`http://www/media/documents/${old.title}.txt`).status === 404);
}

export default mix({
  article: [16, () => expectText(`/exhibition-${pick(NUMBERS)}/`, "Exhibition")],
  video: [16, () => expectText(`/tour-${pick(NUMBERS)}/`, "<iframe")],
  image: [16, (images) => get(pick(images))],
  download: [10, download],
  search: [7, () => expectText("/api/v3/pages/?search=tour&limit=3", "Tour")],
  contact: [16, () => request("POST", "http://www/contact/", { body: { message: "When are you open?" } })],
  upload: [16, upload],
  "unknown-page": [3, () => get("/shop/", { status: 404 })],
});
