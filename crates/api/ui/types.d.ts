// The answers of the API, as far as the page reads them. /openapi.json explains each field.

type Kind = "consistent" | "shared";
type MemberState = "alive" | "suspect" | "failed" | "left";
type CheckStatus = "passing" | "warning" | "critical";

interface Member {
  id: string;
  name: string;
  role: "manager" | "worker";
  address: string;
  state: MemberState;
  version: string;
  tags: Record<string, string>;
  rtt_ms: number | null;
  since: string;
}

interface Why {
  story: {at: string; what: string; by: string | null; detail: string}[];
}

interface Leader {
  id: string | null;
  name: string | null;
  term: number | null;
  state: "led" | "electing" | "unformed";
  why?: string;
}

interface Manager {
  id: string;
  name: string;
  part: "leader" | "voter" | "learner" | "standby";
}

interface NodeStatus {
  id: string;
  name: string;
  build: string;
  cluster: string;
  shared: {entries: number; bytes: number; bytes_max: number};
  disk: {path: string; free_bytes: number | null} | null;
}

interface Condition {
  name: string;
  node: string;
  severity: "info" | "warning" | "critical";
  cause: string;
  remedy: string;
  for_ms: number;
}

interface HealthReport {
  verdict: "healthy" | "warning" | "critical";
  conditions: Condition[];
  store: {bytes: number; quota_bytes: number} | null;
  backup_age_ms: number | null;
}

interface Endpoint {
  id: string;
  name: string;
  url: string;
}

interface KeyRange {
  from: string;
  to: string | null;
  prefix?: string;
}

interface Rights {
  name: string | null;
  role: "none" | "read" | "write" | "admin";
  read: KeyRange[];
  write: KeyRange[];
  services?: string[];
}

interface Moment {
  sequence: number;
  at: string;
  kind: string;
  id: string | null;
  name: string | null;
  detail: string;
}

interface ClientUse {
  kind: string;
  name: string;
  requests: number;
  bytes: number;
  cost_ms: number;
  refusals: number;
  watches: number;
  leases: number;
  stored_bytes: number | null;
  quota_bytes: number | null;
}

interface PrefixUse {
  prefix: string;
  keys: number;
  bytes: number;
}

interface UserEvent {
  version: string;
  at: string;
  origin: string;
  name: string;
  payload?: string;
  payload_base64?: string;
}

interface Instance {
  name: string;
  id: string;
  node: string;
  node_id: string;
  address: string;
  port: number;
  tags: string[];
  meta: Record<string, string>;
  weight: number;
  status: CheckStatus;
  why: string | null;
  maintenance: string | null;
  checks: {id: string; kind: string; status: CheckStatus; reason: string}[];
}

/** Exactly one of the two is set. */
interface Value {
  value?: string;
  value_base64?: string;
}

interface ConsistentEntry extends Value {
  key: string;
  revision: number;
  create_revision: number;
  version: number;
  lease: string | null;
}

interface SharedEntry extends Value {
  key: string;
  content_type: string | null;
  version: string;
  at: string;
  updated_by: string;
  ttl_ms: number | null;
}

type Entry = ConsistentEntry | SharedEntry;

interface KeyList {
  keys: string[];
  prefixes: string[];
  cursor: string | null;
}

interface PastVersion extends ConsistentEntry {
  at?: string | null;
  by?: string | null;
  cause?: string | null;
  flags?: string | null;
  held?: boolean;
}

interface HistoryPage {
  versions: PastVersion[];
  cursor?: string | null;
  oldest_revision: number;
}

interface LockPlace extends Value {
  key: string;
  token: number;
  lease: string;
  since: string;
}

interface LockQueue {
  name: string;
  holders: LockPlace[];
  waiting: LockPlace[];
  waiting_count: number;
}

interface Lease {
  ttl_ms: number;
  remaining_ms: number;
  keys: string[];
  key_count: number;
}

interface Protection {
  tokens: boolean;
  tls: boolean;
  ca: string | null;
}

interface Invitation {
  id: string;
  role: Member["role"];
  created_at: string;
  expires_at: string;
  used: number;
  uses: number | null;
  tls_names: string[];
}

interface ApiToken {
  name: string;
  role: Rights["role"];
  prefixes: string[];
  services: string[];
  read_prefixes?: string[];
  read_services?: string[];
  created_at: string;
  expires_at: string | null;
}

interface Rollout {
  waiting: string[];
  absent: string[];
}

// The page's own types.

/** The colour of a state. */
type Tone = "good" | "warn" | "bad" | "idle" | "accent";

/** The description of an element. */
interface Tag {
  name: string;
  attributes: Record<string, unknown>;
  children: (Tag | string)[];
}

/** What a view returns. A string always becomes text, and `false`, `null` and "" become nothing. */
type Content = Tag | string | number | false | null | undefined | Content[];

/** An answer that is kept up to date. After an error, `value` is the last good answer. */
interface Live<T> {
  value?: T;
  error?: import("./lib/api.js").Problem;
}

interface Route {
  view: string;
  tab: string;
  query: Record<string, string | undefined>;
}
