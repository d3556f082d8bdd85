// Clients for the sampling service. See api.ts.

import { createClient } from "@connectrpc/connect";
import { transport } from "./api";
import { AgentService } from "./gen/triflow/sampling/v1/agent_pb";
import { DocumentService } from "./gen/triflow/sampling/v1/document_pb";
import { SamplingService } from "./gen/triflow/sampling/v1/sampling_pb";

export const sampling = createClient(SamplingService, transport);
export const documents = createClient(DocumentService, transport);
export const agents = createClient(AgentService, transport);
