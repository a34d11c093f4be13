// A real OpenID Connect provider for the lab: the npm package oidc-provider, with the accounts and groups of an LDAP server.
// Usage: node issuer.mjs ADDRESS PORT CERTIFICATE KEY CA LDAP_URL. Logs in as `ann` in the way a browser does, prints the ID
// token on one line, and serves until its standard input ends.
import { execFileSync, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import https from 'node:https';
import { text } from 'node:stream/consumers';
import Provider from 'oidc-provider';

const [address, port, cert, key, ca, directory] = process.argv.slice(2);
const issuer = `https://${address}:${port}`;
const callback = 'https://client.example/callback';

const person = (id) => `uid=${id},dc=example`;

function groups(id) {
  const found = execFileSync('ldapsearch', ['-x', '-LLL', '-H', directory, '-b', 'dc=example', `(member=${person(id)})`, 'cn']);
  return [...found.toString().matchAll(/^cn: (.*)$/gm)].map((match) => match[1]);
}

const provider = new Provider(issuer, {
  clients: [{
    client_id: 'kubernetes',
    redirect_uris: [callback],
    response_types: ['id_token'],
    grant_types: ['implicit'],
    token_endpoint_auth_method: 'none',
  }],
  claims: { openid: ['sub', 'groups'] },
  findAccount: (_, id) => ({ accountId: id, claims: () => ({ sub: id, groups: groups(id) }) }),
  features: { devInteractions: { enabled: false } },
});

// The forms of the provider. The directory checks the password.
async function interact(request, response) {
  const form = new URLSearchParams(await text(request));
  const { prompt, session } = await provider.interactionDetails(request, response);
  if (prompt.name === 'consent') {
    const grant = new provider.Grant({ accountId: session.accountId, clientId: 'kubernetes' });
    grant.addOIDCScope('openid');
    return provider.interactionFinished(request, response, { consent: { grantId: await grant.save() } });
  }
  const bind = spawnSync('ldapwhoami', ['-x', '-H', directory, '-D', person(form.get('login')), '-w', form.get('password')]);
  if (bind.status !== 0) return response.writeHead(401).end();
  return provider.interactionFinished(request, response, { login: { accountId: form.get('login') } });
}

const cookies = new Map();

// One request of a browser. Returns the address to which the answer redirects.
function request(url, form) {
  const body = form && new URLSearchParams(form).toString();
  const headers = { cookie: [...cookies].map(([name, value]) => `${name}=${value}`).join('; ') };
  if (body) headers['content-type'] = 'application/x-www-form-urlencoded';
  return new Promise((resolve, reject) => {
    const sent = https.request(url, { method: body ? 'POST' : 'GET', headers, ca: fs.readFileSync(ca) }, (answer) => {
      for (const cookie of answer.headers['set-cookie'] ?? []) {
        const [, name, value] = cookie.match(/^([^=]+)=([^;]*)/);
        cookies.set(name, value);
      }
      answer.resume();
      const to = answer.headers.location;
      if (to) resolve(new URL(to, issuer).href);
      else reject(new Error(`${url} answered ${answer.statusCode} and does not redirect`));
    });
    sent.on('error', reject);
    sent.end(body);
  });
}

async function login() {
  const query = { client_id: 'kubernetes', response_type: 'id_token', scope: 'openid', redirect_uri: callback, nonce: 'n' };
  let at = await request(`${issuer}/auth?${new URLSearchParams(query)}`);
  const wrong = await request(at, { login: 'ann', password: 'wrong' }).catch((error) => error.message);
  if (!wrong.includes('answered 401')) throw new Error(`a wrong password was not refused: ${wrong}`);
  for (const form of [{ login: 'ann', password: 'right' }, { prompt: 'consent' }]) {
    at = await request(await request(at, form));
  }
  return new URLSearchParams(new URL(at).hash.slice(1)).get('id_token');
}

const serve = provider.callback();
const server = https.createServer({ cert: fs.readFileSync(cert), key: fs.readFileSync(key) }, (request, response) =>
  (request.url.startsWith('/interaction/') ? interact : serve)(request, response));
server.listen(Number(port), address, async () => {
  console.log(await login());
});
process.stdin.resume().on('end', () => process.exit(0));
