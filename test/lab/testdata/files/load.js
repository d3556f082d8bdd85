import { mix, request } from "/srv/lab/load.js";
export { options } from "/srv/lab/load.js";

export default mix({ index: [1, () => request("GET", "http://web/index.html")] });
