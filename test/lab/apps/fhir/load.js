import { eventually, mix, pick, request } from "/srv/lab/load.js";
export { options } from "/srv/lab/load.js";

const FHIR = "http://lb/fhir";
const REPORTS = "http://lb/reports";
const FAMILIES = ["Adams", "Brown", "Chen", "Diaz", "Evans", "Fischer", "Gupta", "Haddad", "Ito", "Jensen"];
const PATIENTS = Array.from({ length: 100 }, (_, n) => n);
// LOINC codes, with their names and usual values.
const VITAL_SIGNS = [
  ["8867-4", "Heart rate", 70],
  ["9279-1", "Respiratory rate", 12],
  ["8889-8", "Heart rate by pulse oximetry", 70],
];

const patient = (n) => ({
  resourceType: "Patient",
  id: `p${n}`,
  name: [{ family: FAMILIES[n % FAMILIES.length], given: ["Alex"] }],
  birthDate: `${1920 + n}-05-01`,
  telecom: [{ system: "phone", value: `555-${Date.now() % 10000}` }],
});

const observation = (n, [code, display, usual]) => ({
  resourceType: "Observation",
  status: "final",
  subject: { reference: `Patient/p${n}` },
  code: { coding: [{ system: "http://loinc.org", code, display }] },
  effectiveDateTime: new Date().toISOString(),
  valueQuantity: { value: usual + pick([0, 2, 4]), unit: "/min", system: "http://unitsofmeasure.org", code: "/min" },
});

function transaction(resources, params) {
  const entry = resources.map((resource) => {
    const { resourceType, id } = resource;
    return { resource, request: id ? { method: "PUT", url: `${resourceType}/${id}` } : { method: "POST", url: resourceType } };
  });
  request("POST", FHIR, { json: { resourceType: "Bundle", type: "transaction", entry }, ...params });
}

function uploadVitalSigns(params) {
  const n = pick(PATIENTS);
  transaction(VITAL_SIGNS.map((sign) => observation(n, sign)), params);
}

function recordObservation() {
  const id = request("POST", `${FHIR}/Observation`, { json: observation(pick(PATIENTS), pick(VITAL_SIGNS)) }).json("id");
  eventually("the observation in the reports", () => request("GET", `${REPORTS}/versions?id=${id}`).json() > 0);
}

function updatePatient() {
  const json = patient(pick(PATIENTS));
  request("PUT", `${FHIR}/Patient/${json.id}`, { json });
}

export function setup() {
  // The first write loads the definitions of FHIR.
  const params = { timeout: "4m" };
  if (request("GET", `${FHIR}/Patient?_summary=count`, params).json("total") > 0) return;

  transaction(PATIENTS.map(patient), params);
  uploadVitalSigns(params);
}

export default mix({
  "read-patient": [15, () => request("GET", `${FHIR}/Patient/p${pick(PATIENTS)}`)],
  "unknown-patient": [3, () => request("GET", `${FHIR}/Patient/unknown`, { status: 404 })],
  "search-patients": [20, () => request("GET", `${FHIR}/Patient?family=${pick(FAMILIES)}`)],
  "list-observations": [7, () => request("GET", `${FHIR}/Observation?subject=Patient/p${pick(PATIENTS)}&_sort=-date&_count=5`)],
  "update-patient": [3, updatePatient],
  "upload-vital-signs": [15, () => uploadVitalSigns()],
  "record-observation": [24, recordObservation],
  report: [13, () => request("GET", `${REPORTS}/total?type=${pick(["Patient", "Observation"])}`)],
});
