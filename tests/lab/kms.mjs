// A plugin of KMS v2 (k8s.io/kms/apis/v2/api.proto) with a key in its memory. Argument: its socket. It ends with its input.
import { createCipheriv, createDecipheriv, randomBytes } from "node:crypto";
import { createServer } from "node:http2";

const key = randomBytes(32);
const wrapped = (create, bytes) => {
  const cipher = create("id-aes256-wrap-pad", key, Buffer.from("a65959a6", "hex"));
  return Buffer.concat([cipher.update(bytes), cipher.final()]);
};
// The fields of each answer, from the first field of the request. All of them have fewer than 128 bytes.
const methods = {
  Status: () => ["v2", "ok", "key-1"],
  Encrypt: (bytes) => [wrapped(createCipheriv, bytes), "key-1"],
  Decrypt: (bytes) => [wrapped(createDecipheriv, bytes)],
};

createServer(async (request, answer) => {
  const body = Buffer.concat(await request.toArray());
  const fields = methods[request.url.split("/").pop()](body.subarray(7, 7 + body[6]));
  const encoded = fields.flatMap((field, index) => [((index + 1) << 3) | 2, field.length, ...Buffer.from(field)]);
  answer.setHeader("content-type", "application/grpc");
  answer.addTrailers({ "grpc-status": "0" });
  answer.end(Buffer.from([0, 0, 0, 0, encoded.length, ...encoded]));
}).listen(process.argv[2]);
process.stdin.on("end", () => process.exit()).resume();
