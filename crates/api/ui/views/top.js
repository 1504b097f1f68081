// Top: the busiest clients of the cluster, and its largest prefixes.

import {h} from "../lib/dom.js";
import {bytes, count, number, visible} from "../lib/format.js";
import {poll} from "../lib/live.js";
import {card, heading, loaded, note, table} from "../lib/parts.js";

/** @type {import("../lib/parts.js").Column<ClientUse>[]} */
const CLIENTS = [
  {title: "Client", cell: it => [visible(it.name), " ", h("small", {}, it.kind)]},
  {title: "Cost, ms/s", style: "number", cell: it => number(it.cost_ms)},
  {title: "Requests/s", style: "number", cell: it => number(it.requests)},
  {title: "Bytes/s", style: "number minor", cell: it => bytes(it.bytes)},
  {title: "Refused/s", style: "number minor", cell: it => number(it.refusals)},
  {title: "Watches", style: "number minor", cell: it => number(it.watches)},
  {title: "Leases", style: "number minor", cell: it => number(it.leases)},
  {title: "Stored", style: "number minor", cell: stored},
];

/** @type {import("../lib/parts.js").Column<PrefixUse>[]} */
const PREFIXES = [
  {title: "Prefix", style: "mono", cell: it => visible(it.prefix)},
  {title: "Keys", style: "number", cell: it => number(it.keys)},
  {title: "Size", style: "number", cell: it => bytes(it.bytes)},
];

export function top() {
  /** @type {Live<{clients: ClientUse[], prefixes: PrefixUse[], silent: number}>} */
  const live = poll("/v1/top");
  return [heading("Top"), loaded(live, ({clients, prefixes, silent}) => [
    card("Busiest clients", silent > 0 && h("small", {}, `${count(silent, "member")} did not answer`),
      table("top clients", CLIENTS, clients, it => ({key: `${it.kind} ${it.name}`}), 15)),
    card("Largest prefixes", null, prefixes.length
      ? table("top prefixes", PREFIXES, prefixes, it => ({key: it.prefix}))
      : note("There are no consistent entries that you may read.")),
  ])];
}

/** @param {ClientUse} it */
function stored({stored_bytes, quota_bytes}) {
  if (stored_bytes === null) return "–";
  return bytes(stored_bytes) + (quota_bytes ? ` of ${bytes(quota_bytes)}` : "");
}
