import http from "k6/http";
import { eventually, mix, pick, request } from "/srv/lab/load.js";
export { options } from "/srv/lab/load.js";

const NUMBERS = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9];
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

function upload() {
  const title = `report${Math.floor(Math.random() * 1e9)}`;
  const body = { title, file: http.file("A report.\n".repeat(2000), `${title}.txt`) };

  request("POST", "http://www/api/v3/documents/", { body, headers: { Authorization: "Bearer editor" } });
  eventually("the search index", () => get(`/api/v3/documents/?search=${title}`).json("items").length > 0);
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
