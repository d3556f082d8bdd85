"""Creates the schema, the bucket, finished runs, registered models and the webhook."""
import os

import boto3
from mlflow import MlflowClient
from mlflow.entities import Metric, Param

# This import caches the bytecode of the server.
import mlflow.server.fastapi_app  # noqa: F401

s3 = boto3.client("s3", endpoint_url=os.environ["MLFLOW_S3_ENDPOINT_URL"])
s3.create_bucket(Bucket="artifacts")

client = MlflowClient(os.environ["_MLFLOW_SERVER_FILE_STORE"], os.environ["_MLFLOW_SERVER_FILE_STORE"])
experiment = client.create_experiment("churn", "mlflow-artifacts:/1")
client.create_experiment("nightly", "mlflow-artifacts:/2")

for n in range(10):
    run = client.create_run(experiment).info.run_id
    client.log_batch(run, [Metric("loss", 1 / (step + n + 1), 0, step) for step in range(50)], [Param("depth", str(n))])
    client.set_terminated(run)

    s3.put_object(Bucket="artifacts", Key=f"models/model-{n}/weights.txt", Body=b"0.25\n" * 10000)
    client.create_registered_model(f"model-{n}")
    client.create_model_version(f"model-{n}", f"mlflow-artifacts:/models/model-{n}", run)
    client.set_registered_model_alias(f"model-{n}", "champion", "1")

client.create_webhook("deployer", "http://deployer:8080/webhook", ["model_version.created"])
