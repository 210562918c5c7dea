// The fault controls of `convoke demo --serve`.

import { post } from "./api.js";
import { html, render } from "./dom.js";

/** @import { DemoFaults } from "./api.js" */

/** @type {Record<string, string>} */
const OUTCOMES = {
  kill: "Killed. The other nodes will detect the failure.",
  restart: "Restarted.",
  partition: "The network is cut. Detection takes a few seconds.",
  heal: "The network is restored.",
};

/** @param {DemoFaults | null} faults */
export function renderDemo(faults) {
  if (!faults) {
    render("demo");
    return;
  }
  const [killed, cutOff] = [faults.killed.length, faults.cut_off.length];
  const active = [killed > 0 && `${killed} killed`, cutOff > 0 && `${cutOff} cut off`]
    .filter(Boolean)
    .join(", ");
  render(
    "demo",
    html("b", {}, "Demo"),
    html(
      "span",
      {},
      active ? `Injected faults: ${active}.` : "Inject a fault and watch the cluster respond.",
    ),
    html(
      "div",
      { class: "actions" },
      html("button", { "data-demo": "kill" }, "Kill a node"),
      html("button", { "data-demo": "restart", disabled: killed === 0 && "" }, "Restart killed"),
      html("button", { "data-demo": "partition", disabled: cutOff > 0 && "" }, "Partition"),
      html("button", { "data-demo": "heal" }, "Heal"),
    ),
  );
}

/** @param {DemoFaults} faults @param {string} name */
export function demoMemberButton({ killed }, name) {
  const label = killed.includes(name) ? "Restart" : "Kill";
  return html("button", { "data-demo": label.toLowerCase(), "data-node": name }, label);
}

/** @param {string} action @param {string | null} node @returns {import("./commands.js").Command} */
export function demoCommand(action, node) {
  return {
    title: "Control the demo",
    text: "Open the link that convoke demo --serve printed, or enter the token at its end.",
    verb: "Continue",
    done: OUTCOMES[action],
    send: (token) => post("v1/demo", token, node ? { action, node } : { action }),
  };
}
