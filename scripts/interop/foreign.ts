// What a partner's engineer does in TypeScript with official libraries, against a running hub. `api.ts` is what openapi-typescript
// makes of the description. Ends with an error when one of them disagrees.
//
// receive SECRET              prints a port, checks one webhook with standardwebhooks and cloudevents
// client URL KEYID KEY_FILE   fetches events and settles a case with openapi-fetch
import assert from "node:assert/strict";
import { createHash, createPrivateKey, randomBytes, sign } from "node:crypto";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { CloudEvent, HTTP } from "cloudevents";
import createClient, { type Middleware } from "openapi-fetch";
import { Webhook } from "standardwebhooks";
import type { paths } from "./api.ts";

function receive(secret: string): void {
  const server = createServer(async (request, response) => {
    const body = await text(request);
    new Webhook(secret).verify(body, request.headers as Record<string, string>);
    const event = HTTP.toEvent({ headers: request.headers, body });
    assert(event instanceof CloudEvent && event.validate());
    console.log(event.type);
    response.writeHead(204).end(() => process.exit());
  });
  server.listen(0, "127.0.0.1", () => console.log((server.address() as AddressInfo).port));
}

/** Signs every request after RFC 9421. */
function signature(keyid: string, keyFile: string): Middleware {
  const key = createPrivateKey(readFileSync(keyFile));
  return {
    async onRequest({ request }) {
      const body = Buffer.from(await request.clone().arrayBuffer());
      const lines = [`"@method": ${request.method}`, `"@target-uri": ${request.url}`];
      let covered = '"@method" "@target-uri"';
      if (body.length > 0) {
        const digest = `sha-256=:${createHash("sha256").update(body).digest("base64")}:`;
        request.headers.set("content-digest", digest);
        lines.push(`"content-digest": ${digest}`);
        covered += ' "content-digest"';
      }
      const nonce = randomBytes(12).toString("hex");
      const input = `(${covered});created=${Math.floor(Date.now() / 1000)};nonce="${nonce}";keyid="${keyid}"`;
      lines.push(`"@signature-params": ${input}`);
      request.headers.set("signature-input", `sig1=${input}`);
      request.headers.set("signature", `sig1=:${sign(null, Buffer.from(lines.join("\n")), key).toString("base64")}:`);
      return request;
    },
  };
}

async function client(url: string, keyid: string, keyFile: string): Promise<void> {
  const api = createClient<paths>({ baseUrl: url });
  api.use(signature(keyid, keyFile));
  const once = (key: string) => ({ header: { "Idempotency-Key": `node-${key}` } });

  const page = await api.GET("/v1/events", { params: { query: { limit: 10 } } });
  assert(page.data, page.error?.detail);
  assert.equal(page.data.events[0].event?.data.record.amount, "480.00");
  const taken = await api.POST("/v1/events/ack", { params: once("ack"), body: { cursor: page.data.next } });
  assert.equal(taken.data?.acknowledged, page.data.next);

  const admission = { visit_no: "JS1", id_number: "220171194001010017", service: "inpatient", admit_date: "2017-07-03" } as const;
  const visit = await api.POST("/v1/aid/visits", { params: once("visit"), body: admission });
  assert.equal(visit.data?.state, "REGISTERED", visit.error?.detail);
  const bill = { visit_no: "JS1", total: "12345.67", in_scope: "10000.00", basic_pay: "6000.00" };
  const quote = await api.POST("/v1/aid/presettlements", { params: once("quote"), body: bill });
  const settled = await api.POST("/v1/aid/settlements", { params: once("settle"), body: bill });
  assert(settled.data, settled.error?.detail);
  assert.equal(settled.data.aid_pay, quote.data?.aid_pay);
  const path = { id: settled.data.settle_no };
  const shown = await api.GET("/v1/aid/settlements/{id}", { params: { path } });
  assert.equal(shown.data?.status, "SETTLED");
  const reason = { reason: "录入错误" };
  const twin = await api.POST("/v1/aid/settlements/{id}/reverse", { params: { path, ...once("reverse") }, body: reason });
  assert.equal(twin.data?.reverses, path.id, twin.error?.detail);
}

const [what, ...words] = process.argv.slice(2);
if (what === "receive") receive(words[0]);
else await client(words[0], words[1], words[2]);
