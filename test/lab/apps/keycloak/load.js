import { eventually, mix, options as defaults, pick, request } from "/srv/lab/load.js";

// The proxy has a self-signed certificate.
export const options = { ...defaults, insecureSkipTLSVerify: true };

const CALLBACK = "http://shop/callback";
const STAFF = ["ana", "ben", "chen", "dara"];
const CUSTOMERS = Array.from({ length: 12 }, (_, n) => `customer-${n}`);

const oidc = (realm, path) => `https://sso/realms/${realm}/protocol/openid-connect/${path}`;
const bearer = (token) => ({ Authorization: `Bearer ${token}` });
const admin = (token, method, path, json) =>
  request(method, `https://sso/admin/realms/customers/${path}`, { headers: bearer(token), json });
const grant = (realm, grant_type, form, status) =>
  request("POST", oidc(realm, "token"), { body: { grant_type, ...form }, status }).json();

const client = (client_id) => ({ client_id, client_secret: "secret" });
const user = (username) => ({ username, enabled: true, email: `${username}@example.com`, firstName: "Sam", lastName: "Lee" });

const serviceToken = (name) => grant("customers", "client_credentials", client(name)).access_token;
const staffLogin = (username) => grant("staff", "password", { ...client("vpn"), username, password: "password" });
const mobileLogin = (username, password, status) =>
  grant("customers", "password", { client_id: "mobile", scope: "openid", username, password }, status);

function browserLogin() {
  const page = request("GET", oidc("customers", `auth?client_id=shop&response_type=code&scope=openid&redirect_uri=${CALLBACK}`));
  const body = { username: pick(CUSTOMERS), password: "password" };
  const redirect = request("POST", page.html("form").attr("action"), { body, redirects: 0, status: 302 });

  const code = redirect.headers.Location.match(/[?&]code=([^&]+)/);
  if (!code) throw new Error("no authorization code");
  grant("customers", "authorization_code", { ...client("shop"), code: code[1], redirect_uri: CALLBACK });
}

function signUp({ token }) {
  const id = admin(token, "POST", "users", user(`user-${Date.now()}-${__VU}`)).headers.Location.split("/").pop();
  eventually("the group membership", () => admin(token, "GET", `users/${id}/groups`).json().length > 0);
}

// setup creates the customers and the workflow in its first run. It returns an admin token and open sessions.
export function setup() {
  const token = serviceToken("crm");

  if (admin(token, "GET", `users?exact=true&username=${CUSTOMERS[0]}`).json().length === 0) {
    const credentials = [{ type: "password", value: "password" }];
    CUSTOMERS.forEach((name) => admin(token, "POST", "users", { ...user(name), credentials }));

    const steps = [{ uses: "join-group", with: { group: "/members" } }];
    admin(token, "POST", "workflows", { name: "onboarding", on: "user-created", steps });

    // The first login imports a user from LDAP, and concurrent imports conflict.
    STAFF.forEach(staffLogin);
  }
  return { token, sessions: CUSTOMERS.map((name) => mobileLogin(name, "password")) };
}

export default mix({
  "browser-login": [11, browserLogin],
  "staff-login": [13, () => staffLogin(pick(STAFF))],
  "service-token": [19, () => serviceToken("billing")],
  "sign-up": [11, signUp],
  refresh: [4, ({ sessions }) => grant("customers", "refresh_token", { client_id: "mobile", refresh_token: pick(sessions).refresh_token })],
  userinfo: [21, ({ sessions }) => request("GET", oidc("customers", "userinfo"), { headers: bearer(pick(sessions).access_token) })],
  keys: [18, () => request("GET", oidc("customers", "certs"))],
  "wrong-password": [3, () => mobileLogin(pick(CUSTOMERS), "wrong", 400)],
});
