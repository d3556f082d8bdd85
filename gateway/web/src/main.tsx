import { render } from "preact";
import { App } from "./app";
import { startKeys } from "./keys";
import { startLive } from "./live";
import { startNow } from "./now";
import { startRouter } from "./router";
import "./theme.css";
import "./components/layout.css";
import "./components/controls.css";
import "./components/indicators.css";
import "./components/dialog.css";
import "./components/visualizations.css";
import "./pages/pages.css";

startRouter();
startKeys();
startNow();
startLive();
render(<App />, document.getElementById("app")!);
