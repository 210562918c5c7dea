// The fault controls of `convoke demo --serve`.

import { post } from "./api.js";
import { html, render } from "./dom.js";

/** @import { DemoFaults } from "./api.js" */
/** @import { Live } from "./live.js" */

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
      control("kill", "Kill a node"),
      control("restart", "Restart killed", killed === 0),
      control("partition", "Partition", cutOff > 0),
      control("heal", "Heal"),
    ),
  );
}

/**
 * Unlike `disabled`, `aria-disabled` lets a button keep the focus after its own action.
 * @param {string} action @param {string} label
 */
function control(action, label, isDisabled = false) {
  return html("button", { "data-demo": action, "aria-disabled": isDisabled && "true" }, label);
}

/** @param {DemoFaults} faults @param {string} name */
export function demoMemberButton({ killed }, name) {
  const label = killed.includes(name) ? "Restart" : "Kill";
  return html("button", { "data-demo": label.toLowerCase(), "data-node": name }, label);
}

/**
 * @param {string} action @param {string | null} node @param {Live} live
 * @returns {import("./commands.js").Command}
 */
export function demoCommand(action, node, { demo, fleet }) {
  const restarted = action === "restart" && demo ? (node ? [node] : demo.killed) : [];
  const notes = restarted
    .filter((name) => !fleet.find(name))
    .map((name) => `${name} runs, but it was removed, so it stays out. Heal joins it again.`);
  return {
    title: "Control the demo",
    text: "Open the link that convoke demo --serve printed, or enter the token at its end.",
    verb: "Continue",
    done: OUTCOMES[action],
    async send(token) {
      await post("v1/demo", token, node ? { action, node } : { action });
      return { notes };
    },
  };
}
