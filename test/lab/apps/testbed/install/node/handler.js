// Applies the settings to request handlers. Names in this file appear in exported stack traces, so
// they must not identify the injected fault.
const { setTimeout: sleep } = require("node:timers/promises");
const settings = require("./settings");

const MAX_QUEUED = 40;
let queued = 0;
let queue = Promise.resolve();
const retained = [];

const jitter = (ms) => ms * (0.75 + Math.random() / 2);

// Has the effect of a busy loop on this process, but takes no CPU time from the other replicas,
// which represent separate hosts.
const block = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

function wrap(handler) {
  return async (req, res) => {
    const { serialMs, sleepMs, blockMs, leakObjects, errorRatio, returnRatio } = settings();
    if (serialMs) {
      if (queued >= MAX_QUEUED) return res.status(503).json({});
      queued++;
      await (queue = queue.then(() => sleep(jitter(serialMs))));
      queued--;
    }
    if (sleepMs) await sleep(jitter(sleepMs));
    if (blockMs) block(jitter(blockMs));
    if (leakObjects) retained.push(Array.from({ length: leakObjects }, (_, id) => ({ id, url: req.url })));
    if (Math.random() < errorRatio) throw new TypeError("Cannot read properties of undefined (reading 'currency')");
    if (Math.random() < returnRatio) return res.json({ id: 0, price: 0 });
    return handler(req, res);
  };
}

module.exports = { wrap };
