// Keeps a copy of the node's record of reaped members, which outlasts its events and a restart.
//
// No event reports that a member has dropped out of the record, so the page polls it.

import { listReaped } from "./api.js";
import { token } from "./storage.js";

/** @import { Reaped } from "./api.js" */

/** A long record is read less often, because listing it takes the engine's time. */
const POLL_MS_PER_MEMBER = 2;

export class ReapedRecord {
  /** @type {Reaped[]} */
  members = [];

  #dueAt = 0;
  #isReading = false;

  /** Makes the next `update` read the record. */
  expire() {
    this.#dueAt = 0;
  }

  /** Reads the record if that is due. After an error, the old copy stays. */
  async update() {
    if (this.#isReading || performance.now() < this.#dueAt) return;
    this.#isReading = true;
    this.#dueAt = performance.now() + this.members.length * POLL_MS_PER_MEMBER;
    this.members = await listReaped(token.get()).catch(() => this.members);
    this.#isReading = false;
  }
}
